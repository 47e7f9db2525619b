// The design system. Pages use these components, the variables of theme.css and the helper classes
// of base.css. All style sheets end up in one file, so an area prefixes its own class names.
export * from './ActionButton';
export * from './Button';
export * from './Card';
export * from './Command';
export * from './Dialog';
export * from './Field';
export * from './Icon';
export * from './Page';
export * from './State';
export * from './Table';
export * from './Toast';
export * from './View';
export * from './format';
