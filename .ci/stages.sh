# Runs and times the stages of .ci/run and .ci/soak. The caller sets `-e`, and ends with `finish`.

scratch=$(mktemp -d)
job_groups=
# A script can replace this function.
before_exit() { :; }
trap 'stop_jobs; before_exit; rm -rf "$scratch"' EXIT

# Each run of Vitest appends to these files: see record-tests.mjs and resume-tests.ts.
export TEST_TIMES=$scratch/test-times TEST_FAILURES=$scratch/failed-tests TEST_SKIPS=$scratch/skipped-tests
touch "$TEST_TIMES" "$TEST_FAILURES" "$TEST_SKIPS"

# stage NAME COMMAND…: records a failure for `finish`, and lets the script continue. Bash ignores `-e` in
# COMMAND, so a function must join its commands with `&&`.
stage() {
  local start=$SECONDS note=
  printf '\n=== %s: %s\n' "$1" "${*:2}"
  if ! "${@:2}"; then
    note=" (failed)" has_stage_failed=1
    printf '%s: %s\n' "$1" "${*:2}" >> "$scratch/failed-stages"
  fi
  printf '%5d s  %s%s\n' $((SECONDS - start)) "$1" "$note" | tee -a "$scratch/stage-times"
}

has_failed() {
  [[ -e $scratch/failed-stages ]]
}

# Prints the times and all failures, and ends the script.
finish() {
  printf '\n=== Ten slowest test files\n'
  sort -rn "$TEST_TIMES" | sed -n 1,10p
  printf '\n=== Times of the stages, some of which overlap\n'
  cat "$scratch/stage-times"
  printf '%5d s  in total\n' $SECONDS
  awk '{ skips += $1; files += $2 } END { if (NR > 0) printf "\nSkipped %d of %d test files, which have passed with the same inputs.\n", skips, files }' "$TEST_SKIPS"
  if has_failed; then
    printf '\n=== Failures\n'
    cat "$scratch/failed-stages" "$TEST_FAILURES"
    exit 1
  fi
  printf '\nAll stages passed.\n'
  exit 0
}

# Runs a program only on CPUs that no other process needs. It can get no CPU time for minutes, so it must have no
# timeout in real time. Only Linux has chrt.
at_idle_priority() {
  if command -v chrt > /dev/null; then chrt --idle 0 "$@"; else nice -n 19 "$@"; fi
}

# side_by_side FIRST SECOND: runs two functions at once. The output of SECOND is printed when both have ended.
side_by_side() {
  # Each job gets a process group, by which stop_jobs ends it. setsid would also start a session, and Linux
  # shares the CPUs equally between sessions, whatever their priority.
  set -m
  "$1" < /dev/null &
  local first=$!
  "$2" < /dev/null &> "$scratch/output" &
  local second=$!
  set +m
  job_groups="-$first -$second"
  wait $first || echo "$1 ended before its last stage" >> "$scratch/failed-stages"
  wait $second || echo "$2 ended before its last stage" >> "$scratch/failed-stages"
  cat "$scratch/output"
}

stop_jobs() {
  [[ -z $job_groups ]] || kill -- $job_groups 2> /dev/null || true
  job_groups=
  wait
}
