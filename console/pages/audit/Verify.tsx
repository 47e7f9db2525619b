// Verifies the hash chains of the responding server's copy of the audit log.
import { useState } from 'react';
import { request, withQuery } from '../../api';
import { ActionButton, Button, Code, Command, CopyButton, Dialog, Facts, Field } from '../../ui';
import { Loading, Notice, plural, shellQuote } from '../../ui';

interface Verification {
  server: string;
  intact: boolean;
  problemCount: number;
  problems: string[];
  chains: { name: string; verified: number }[];
  checkpoint: string;
  otherServers: { name: string }[];
}

function Outcome({ result }: { result: Verification }) {
  const { server, intact, problemCount, problems, chains, checkpoint, otherServers } = result;
  const others = otherServers.map(({ name }) => name).join(', ');
  return (
    <>
      {intact ? (
        <Notice state="ready" title={`The copy on ${server} is intact`}>
          No record was edited, removed or reordered.
        </Notice>
      ) : (
        <Notice state="failed"
          title={`The copy on ${server} has ${plural(problemCount, 'problem')}`}>
          {problems.map((problem, at) => <p key={at}>{problem}</p>)}
        </Notice>
      )}
      <Facts items={chains.map(({ name, verified }) =>
        [`Chain ${name}`, `${plural(verified, 'record')} verified`])} />
      {intact && (
        <div className="field">
          <div className="row">
            <span className="grow">Keep this checkpoint outside the cluster.</span>
            <CopyButton text={checkpoint} label="Copy the checkpoint" />
          </div>
          <Code>{checkpoint}</Code>
        </div>
      )}
      {others && <p>The copies on {others} were not verified. The command below verifies all.</p>}
    </>
  );
}

export function Verify() {
  const [state, setState] = useState<{ result?: Verification; error?: Error }>();
  const [expect, setExpect] = useState('');
  const run = async () => {
    setState({});
    const next = await request('GET', withQuery('/tutti/v1/audit/verify', { expect }))
      .then((result) => ({ result }), (error) => ({ error }));
    setState((shown) => shown && next); // the dialog may have been closed
  };
  return (
    <>
      <ActionButton icon="shield" needs={['list', 'auditrecords.audit.tutti.dev', '']}
        onClick={run}>
        Verify the log
      </ActionButton>
      {state && (
        <Dialog title="Verification of the audit log" onClose={() => setState(undefined)}
          actions={<Button onClick={run}>Verify again</Button>}>
          {state.result && <Outcome result={state.result} />}
          {state.error && <Notice state="failed">{state.error.message}</Notice>}
          {!state.result && !state.error && <Loading what="the result" />}
          <Field label="Earlier checkpoint" hint="With one, a rewritten log is detected too.">
            <input value={expect} spellCheck={false}
              onChange={(event) => setExpect(event.target.value.trim())} />
          </Field>
          <Command>{`tuttictl audit verify${expect && ` --expect ${shellQuote(expect)}`}`}</Command>
        </Dialog>
      )}
    </>
  );
}
