import { Component, ReactNode } from 'react';

interface BoundaryProps {
  /** A change of this value clears the error. */
  resetKey?: string;
  fallback?: (error: Error) => ReactNode;
  children: ReactNode;
}

/** Contains an exception of its children, including a script that could not be loaded. */
export class Boundary extends Component<BoundaryProps, { error?: Error }> {
  state: { error?: Error } = {};

  static getDerivedStateFromError(error: Error) {
    return { error };
  }

  componentDidUpdate({ resetKey }: BoundaryProps) {
    if (this.state.error && resetKey !== this.props.resetKey) this.setState({ error: undefined });
  }

  render() {
    const { error } = this.state;
    return error ? this.props.fallback?.(error) ?? null : this.props.children;
  }
}
