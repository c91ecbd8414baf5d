/** The code of an isolate with Durable Objects. Only a batcher and a writer of backups load code of the edge. */
import { lazy, withCode } from "../lazy.ts";
import {
  backupWriterId,
  isBatcherCall,
  isCleanupCall,
  isWriterCall,
} from "../protocol/replica-call.ts";
import { Replica } from "../replica/replica.ts";

const loadBatcher = lazy(() => import("../routing/batcher/batcher.ts"));
const loadWriter = lazy(() => import("../edge/backups/jurisdiction.ts"));
const loadCleanup = lazy(() => import("../edge/backups/cleanup.ts"));

export class StoreObject extends Replica {
  override fetch(request: Request): Promise<Response> {
    if (isBatcherCall(request))
      return withCode(loadBatcher, (code) => code.serveBatcherCall(request, this.env, this.ctx));
    if (isCleanupCall(request))
      return withCode(loadCleanup, (code) =>
        code.setCleanupAlarm(this.ctx.storage).then(() => new Response()),
      );
    if (!isWriterCall(request)) return super.fetch(request);
    return withCode(loadWriter, (code) => code.handleWriterCall(request, this.env));
  }

  override alarm(info?: AlarmInvocationInfo): void | Promise<void> {
    const [namespace, id] = this.ctx.id.name?.split("/") ?? [];
    if (id !== backupWriterId) return super.alarm(info);
    return withCode(loadCleanup, (code) =>
      code.handleCleanupAlarm(this.env, namespace!, this.ctx.storage),
    );
  }
}
