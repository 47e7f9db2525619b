import { useContext } from 'react';
import { useCan } from '../api';
import { Button, ButtonProps, Unavailable } from './Button';

export interface ActionButtonProps extends ButtonProps {
  /** The permission that the action requires, as the arguments of useCan. */
  needs: Parameters<typeof useCan>;
}

/** Renders a button that changes something. Without the permission, it is disabled and says so. */
export function ActionButton({ needs, disabledReason, ...rest }: ActionButtonProps) {
  const [verb, resource, namespace] = needs;
  const scope = namespace ? `in namespace ${namespace}` : 'in this cluster';
  const missing = useCan(...needs).data === false &&
    `Requires the permission to ${verb} ${resource} ${scope}`;
  const unavailable = useContext(Unavailable);
  return <Button {...rest} disabledReason={missing || unavailable || disabledReason} />;
}
