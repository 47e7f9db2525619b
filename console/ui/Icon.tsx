// Line icons on a grid of 16 by 16 pixels.
const RING = 'M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2z';

const PATHS = {
  activity: 'M1.5 8h3l2-5 3 10 2-5h3',
  alert: 'M8 2.2 14.3 13.3H1.7zM8 6.5v3M8 11.4v.1',
  arrowRight: 'M3 8h10M9 4l4 4-4 4',
  bolt: 'M9 1.8 3.5 9H8l-1 5.2L12.5 7H8z',
  box: 'M8 1.8 13.5 5v6L8 14.2 2.5 11V5zM2.5 5 8 8.2 13.5 5M8 8.2v6',
  calendar: 'M2.5 3.5h11v10h-11zM2.5 6.5h11M5.5 2v3M10.5 2v3',
  chart: 'M3 13.5V9M8 13.5v-11M13 13.5V6',
  check: 'M3 8.5 6.5 12 13 4.5',
  chevronDown: 'M4 6l4 4 4-4',
  chevronLeft: 'M10 4 6 8l4 4',
  chevronRight: 'M6 4l4 4-4 4',
  chevronUp: 'M4 10l4-4 4 4',
  clock: `${RING}M8 4.8V8l2.2 1.4`,
  close: 'M4 4l8 8M12 4l-8 8',
  cloud: 'M4.5 12.5a3 3 0 0 1-.4-6 4 4 0 0 1 7.8 0 3 3 0 0 1-.4 6z',
  code: 'M5.5 4.5 2 8l3.5 3.5M10.5 4.5 14 8l-3.5 3.5',
  copy: 'M5.5 5.5h8v8h-8zM3.5 10.5h-1v-8h8v1',
  database: 'M3 4c0-2.6 10-2.6 10 0S3 6.6 3 4v8c0 2.6 10 2.6 10 0V4M3 8c0 2.6 10 2.6 10 0',
  diamond: 'M8 2l6 6-6 6-6-6z',
  download: 'M8 2.5v8M4.5 7 8 10.5 11.5 7M2.5 13.5h11',
  edit: 'M10.5 2.5l3 3-8 8h-3v-3zM9 4l3 3',
  file: 'M3.5 2h6l3 3v9h-9zM6 8h4M6 11h4',
  fit: 'M2.5 6V2.5H6M10 2.5h3.5V6M13.5 10v3.5H10M6 13.5H2.5V10',
  fork: 'M8 2v5M3.5 14V7h9v7',
  globe: `${RING}M2 8h12M8 2c-3.2 3.2-3.2 8.8 0 12M8 2c3.2 3.2 3.2 8.8 0 12`,
  history: 'M2.5 8a5.5 5.5 0 1 0 1.8-4.1L2.5 5.5M2.5 2.5v3h3M8 5.2V8l2 1.2',
  inbox: 'M2 9l2-6h8l2 6v4H2zM2 9h3.5l1 1.5h3l1-1.5H14',
  info: `${RING}M8 7.5V11M8 5.2v.1`,
  keyboard: 'M1.5 4h13v8h-13zM4.5 6.7v.1M8 6.7v.1M11.5 6.7v.1M5 9.5h6',
  layers: 'M8 2l6 3-6 3-6-3zM2 8l6 3 6-3M2 11l6 3 6-3',
  list: 'M6 4h7.5M6 8h7.5M6 12h7.5M2.7 4h.1M2.7 8h.1M2.7 12h.1',
  lock: 'M3.5 7h9v6.5h-9zM5.5 7V5a2.5 2.5 0 0 1 5 0v2',
  menu: 'M2.5 4h11M2.5 8h11M2.5 12h11',
  minus: 'M3 8h10',
  monitor: 'M2 3h12v8H2zM5.5 13.5h5M8 11v2.5',
  moon: 'M13.5 9.5A5.8 5.8 0 1 1 6.5 2.5a5 5 0 0 0 7 7z',
  network: 'M1.5 8H6M10 8h4.5M8 6a2 2 0 1 0 0 4 2 2 0 0 0 0-4z',
  pause: 'M5.5 3.5v9M10.5 3.5v9',
  play: 'M4.5 2.8v10.4L13 8z',
  plus: 'M8 3v10M3 8h10',
  refresh: 'M13.5 8a5.5 5.5 0 1 1-1.8-4.1l1.8 1.6M13.5 2.5v3h-3',
  search: 'M7 2.5a4.5 4.5 0 1 0 0 9 4.5 4.5 0 0 0 0-9zM10.5 10.5 14 14',
  server: 'M2.5 2.5h11V7h-11zM2.5 9h11v4.5h-11zM5 4.75h.1M5 11.25h.1',
  shield: 'M8 1.8 13 3.6V8c0 3-2.2 5-5 6.2C5.2 13 3 11 3 8V3.6z',
  signOut: 'M6.5 2.5h-4v11h4M6.5 8H14M11 5l3 3-3 3',
  stop: 'M4 4h8v8H4z',
  sun: 'M8 5.2a2.8 2.8 0 1 0 0 5.6 2.8 2.8 0 0 0 0-5.6zM8 1.5v1M8 13.5v1M1.5 8h1' +
    'M13.5 8h1M3.4 3.4l.7.7M11.9 11.9l.7.7M3.4 12.6l.7-.7M11.9 4.1l.7-.7',
  table: 'M2 3h12v10H2zM2 6.5h12M6 6.5V13',
  terminal: 'M2 3h12v10H2zM4.8 6.2 6.8 8l-2 1.8M8.5 10H11',
  trash: 'M2.5 4.5h11M6 4.5v-2h4v2M4 4.5l.6 9h6.8l.6-9',
  user: 'M8 2.5a2.5 2.5 0 1 0 0 5 2.5 2.5 0 0 0 0-5zM3 13.5c.5-4.5 9.5-4.5 10 0',
  workflow: 'M2.5 2.5h4v4h-4zM9.5 9.5h4v4h-4zM4.5 6.5v5h5',
};

export type IconName = keyof typeof PATHS;

const KINDS: [RegExp, IconName][] = [
  [/^Stack/, 'layers'],
  [/^(StateMachine|Activity)/, 'workflow'],
  [/^(Execution|Job)$/, 'bolt'],
  [/^Approval/, 'inbox'],
  [/Schedule|^CronJob$|Calendar/, 'clock'],
  [/Secret|Role|Credential|Certificate/, 'lock'],
  [/Policy|Firewall|Security|Exception/, 'shield'],
  [/^(Site|DNS|Ingress|Placement)/, 'globe'],
  [/^(Server|Node|Machine|Host)/, 'server'],
  [/Volume|Bucket|Database|Storage|Backup/, 'database'],
  [/^(ServiceAccount|User|Group)$/, 'user'],
  [/^(Service|Endpoint|LoadBalancer|Network|Subnet)/, 'network'],
  [/Terraform|Provider/, 'cloud'],
  [/Budget|Cost|Price|Quota|Autoscaler/, 'chart'],
  [/^(ConfigMap|Event|CustomResourceDefinition)$/, 'file'],
];

/** Returns the icon of a kind such as "Deployment". */
export function kindIcon(kind: string): IconName {
  return KINDS.find(([pattern]) => pattern.test(kind))?.[1] ?? 'box';
}

/** Draws a decorative icon. `x` and `y` position it inside another SVG element. */
export function Icon(props: { name: IconName; size?: number; x?: number; y?: number }) {
  const { name, size = 16, x, y } = props;
  return (
    <svg className="icon" viewBox="0 0 16 16" width={size} height={size} x={x} y={y} aria-hidden>
      <path d={PATHS[name]} />
    </svg>
  );
}

/** Draws an icon on a rounded square, as at the start of a panel or a graph node. */
export function IconTile({ name }: { name: IconName }) {
  return <span className="icon-tile"><Icon name={name} /></span>;
}

export function Logo({ size = 24 }: { size?: number }) {
  return (
    <svg className="logo" viewBox="0 0 24 24" width={size} height={size} aria-hidden>
      <rect width="24" height="24" rx="6" />
      <path d="M6.75 10.5v3M10.25 7v10M13.75 9v6M17.25 11v2" />
    </svg>
  );
}
