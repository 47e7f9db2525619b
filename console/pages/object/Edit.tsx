import type {ObjectProps} from '../../app/area';
import {navigate, objectUrl, usePath} from '../../app/router';
import {Button} from '../../ui';
import {useForbidden} from './names';

export default function Edit({objectRef}: ObjectProps) {
  const forbidden = useForbidden('update', objectRef);
  const url = objectUrl(objectRef, 'yaml');
  return usePath() === url ? null
    : <Button icon="edit" disabledReason={forbidden} onClick={() => navigate(url)}>Edit</Button>;
}
