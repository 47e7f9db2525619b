import { requestText, withQuery } from '../../api';
import type { RouteProps } from '../../app/area';
import { useQuery } from '../../app/router';
import { NamespaceSelect, scopeFlag } from '../../report';
import { ActionButton, Page, Segmented, shellQuote } from '../../ui';
import { Budgets } from './Budgets';
import { COST, PERIODS } from './ledger';
import { Savings } from './Savings';
import { Spending } from './Spending';
import { Waste } from './Waste';
import './cost.css';

const TABS = { spending: 'Spending', savings: 'Savings', budgets: 'Budgets', waste: 'Waste' };

async function download(namespace: string, since: string) {
  const text = await requestText('GET', withQuery(COST, { view: 'focus', namespace, since }));
  const href = URL.createObjectURL(new Blob([text], { type: 'text/csv' }));
  Object.assign(document.createElement('a'), { href, download: 'costs.csv' }).click();
  URL.revokeObjectURL(href);
}

export default function Cost({ params }: RouteProps) {
  const tab = Object.keys(TABS).find((id) => id === params.tab) ?? 'spending';
  const [namespace] = useQuery('namespace');
  const [since, setSince] = useQuery('since', '30d');
  const [by] = useQuery('by', namespace ? 'target' : 'namespace');
  const scope = scopeFlag(namespace);
  const period = `${scope} --since ${shellQuote(since)}`;
  const command = {
    spending: `cost ${period} --by ${shellQuote(by)}`, savings: `cost savings ${period}`,
    budgets: `get budgets ${scope}`, waste: `cost waste ${scope}`,
  }[tab];
  const tabs = Object.entries(TABS).map(([id, label]) =>
    ({ id, label, to: withQuery(`/cost/${id}`, { namespace, since }) }));
  const hasPeriod = tab === 'spending' || tab === 'savings';
  const actions = (
    <>
      {hasPeriod && (
        <Segmented label="Period" value={since} options={PERIODS} onChange={setSince} />
      )}
      <NamespaceSelect needs={['get', 'costreports.cost.tutti.dev']} />
      {hasPeriod && (
        <ActionButton icon="download" needs={['get', 'costreports.cost.tutti.dev', namespace]}
          onClick={() => download(namespace, since)}>Export CSV</ActionButton>
      )}
    </>
  );
  return (
    <Page title="Cost" summary="Estimates from the recorded running times and your prices."
      tabs={tabs} tab={tab} actions={actions} command={`tuttictl ${command}`}>
      {tab === 'spending' && <Spending namespace={namespace} since={since} by={by} />}
      {tab === 'savings' && <Savings namespace={namespace} since={since} />}
      {tab === 'budgets' && <Budgets namespace={namespace} />}
      {tab === 'waste' && <Waste namespace={namespace} />}
    </Page>
  );
}
