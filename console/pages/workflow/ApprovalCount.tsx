import { useLive } from '../../api';
import { Count } from '../../ui';

/** Shows how many requests the user may decide. */
export default function ApprovalCount() {
  return <Count value={useLive<{ mine: number }>('/tutti/v1/approvals').data?.mine} />;
}
