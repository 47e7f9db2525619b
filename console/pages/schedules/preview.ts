// Requests the saving of an edited Schedule with a dry run, which also validates the edit.
import { useEffect, useRef, useState } from 'react';
import { ApiError, ApiObject, objectPath, request, useConnection } from '../../api';
import { Saving, SCHEDULES } from './schedule';

export interface Preview {
  saving?: Saving;
  error?: ApiError;
  /** The saving or the error belongs to an earlier edit. */
  isPending?: boolean;
}

function dryRun(schedule: ApiObject): Promise<ApiObject> {
  const { namespace, name, uid } = schedule.metadata;
  const path = `${objectPath({ ...SCHEDULES, namespace, name: uid && name })}?dryRun=All`;
  if (!uid) return request('POST', path, { body: schedule });
  return request('PATCH', path, {
    headers: { 'Content-Type': 'application/json-patch+json' },
    body: [{ op: 'replace', path: '/spec', value: schedule.spec }],
  });
}

/** Returns the preview of `schedule`, which is new unless it has a UID. At most one request is in
 * flight, so dragging sends only as many as the server answers, and they cannot overtake. */
export function usePreview(schedule: ApiObject | undefined): Preview {
  const { namespace, name } = schedule?.metadata ?? {};
  const connection = useConnection().data?.state;
  const key = schedule ? JSON.stringify([namespace, name, schedule.spec, connection]) : '';
  const [result, setResult] = useState<Preview & { key: string }>({ key: '' });
  const isBusy = useRef(false);
  useEffect(() => {
    if (!schedule || isBusy.current || result.key === key) return;
    isBusy.current = true;
    dryRun(schedule)
      .then(({ status }) => ({ saving: status?.expectedSaving }), (error) => ({ error }))
      .then((preview) => {
        isBusy.current = false;
        setResult({ ...preview, key });
      });
  }, [key, result]);
  return { ...result, isPending: result.key !== key };
}
