// Creates a Site and its join token, as `tuttictl site invite` does. The token is never stored.
import { useState } from 'react';
import { ApiError, objectPath, request } from '../../api';
import { ActionButton, Code, Command, ConfirmDialog, CopyButton, Dialog } from '../../ui';
import { Field, formatTime, shellQuote } from '../../ui';
import { GROUP } from './site';

export function Invite() {
  const [isOpen, setOpen] = useState(false);
  const [name, setName] = useState('');
  const [created, setCreated] = useState<{ token: string; expires: string }>();
  const invite = async () => {
    const body = { apiVersion: 'site.tutti.dev/v1', kind: 'Site', metadata: { name } };
    await request('POST', objectPath({ ...GROUP, plural: 'sites' }), { body })
      .catch((error: ApiError) => error.code === 409 || Promise.reject(error));
    const token = { role: 'site', name, ttlSeconds: 3600 };
    setCreated(await request('POST', '/tutti/v1/tokens', { body: token }));
  };
  const join = `tuttictl site join --hub HUB_URL --name ${shellQuote(name)} --token-file token` +
    ' --namespaces NAMESPACES';
  return (
    <>
      <ActionButton variant="primary" icon="plus" needs={['create', 'sites.site.tutti.dev', '']}
        onClick={() => setOpen(true)}>Invite a site</ActionButton>
      {isOpen && (
        <ConfirmDialog title="Invite a site" confirm="Create a token" onConfirm={invite}
          onClose={() => setOpen(false)}>
          <Field label="Name" hint="Lowercase letters, digits and hyphens, such as shop-7.">
            <input required value={name} onChange={(event) => setName(event.target.value)} />
          </Field>
        </ConfirmDialog>
      )}
      {created && !isOpen && (
        <Dialog title={`Join ${name} to this hub`} onClose={() => setCreated(undefined)}>
          <div className="row">
            <p className="grow">
              Save this token in the file <code>token</code> at the site. It can be used once,
              until {formatTime(created.expires)}, and is not shown again.
            </p>
            <CopyButton text={created.token} label="Copy the token" />
          </div>
          <Code>{created.token}</Code>
          <p>Run this command there with the URL of the hub's API, and start the site agent.</p>
          <Command>{join}</Command>
        </Dialog>
      )}
    </>
  );
}
