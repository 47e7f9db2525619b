// What the report pages share: charts, amounts of money, and small forms.
import './report.css';

export { BarChart, Meter } from './Chart';
export { formatMoney } from './money';
export { NamespaceSelect, scopeFlag, useNamespaces } from './NamespaceSelect';
export { here, ProposeDialog } from './ProposeDialog';
