import type { ComponentChildren, VNode } from "preact";

interface CheckboxProps {
  readonly isChecked: boolean;
  readonly onChange: (isChecked: boolean) => void;
  readonly children: ComponentChildren;
}

export const Checkbox = ({ isChecked, onChange, children }: CheckboxProps): VNode => (
  <label class="check">
    <input type="checkbox" checked={isChecked} onChange={() => onChange(!isChecked)} />
    <span>{children}</span>
  </label>
);
