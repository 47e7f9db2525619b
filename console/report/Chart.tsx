// SVG charts. Horizontal positions are percentages, so a chart fits any width without scaling text.
import { KeyboardEvent, useState } from 'react';

const HEIGHT = 190;
const LABELS_MAX = 6;

export interface Point {
  /** The short label of the axis, and the full one of the readout. */
  tick: string;
  label: string;
  value: number;
}

interface BarChartProps {
  label: string;
  points: Point[];
  format: (value: number) => string;
  /** The number of a --chart colour. */
  colour: number;
}

/** Returns round values from 0 to at least `max`. */
function axisOf(max: number): number[] {
  const top = Math.max(max, 0.04);
  const power = 10 ** Math.floor(Math.log10(top / 4));
  const step = power * [1, 2, 5, 10].find((factor) => factor * power * 4 >= top)!;
  return Array.from({ length: Math.ceil(top / step) + 1 }, (_, index) => index * step);
}

/** Draws one bar for each point. The pointer or the arrow keys select the bar to read out. */
export function BarChart({ label, points, format, colour }: BarChartProps) {
  const [chosen, choose] = useState(Infinity);
  const current = Math.min(chosen, points.length - 1);
  if (current < 0) return null;
  const axis = axisOf(Math.max(...points.map(({ value }) => value)));
  const heightOf = (value: number) => (Math.max(value, 0) / axis[axis.length - 1]) * HEIGHT;
  const width = 100 / Math.max(points.length, 12);
  const every = Math.ceil(Math.max(points.length, 12) / LABELS_MAX);
  const readout = `${points[current].label}: ${format(points[current].value)}`;
  const move = (event: KeyboardEvent) => {
    const moves = { ArrowLeft: current - 1, ArrowRight: current + 1, Home: 0, End: Infinity };
    if (!(event.key in moves)) return;
    event.preventDefault();
    choose(Math.max(0, moves[event.key as keyof typeof moves]));
  };
  return (
    <div className="chart" role="slider" tabIndex={0} aria-label={label} aria-valuetext={readout}
      aria-valuemin={0} aria-valuemax={points.length - 1} aria-valuenow={current} onKeyDown={move}>
      <div className="chart-readout">
        <span className="muted">{points[current].label}</span>
        <strong>{format(points[current].value)}</strong>
      </div>
      <svg height={HEIGHT} style={{ color: `var(--chart-${colour})` }} aria-hidden>
        {axis.map((value) => (
          <g key={value} transform={`translate(0 ${HEIGHT - heightOf(value)})`}>
            <line x2="100%" />
            <text x={-8} y={4} textAnchor="end">{value.toLocaleString('en')}</text>
          </g>
        ))}
        {points.map(({ tick, value }, at) => (
          <g key={at} className={at === current ? 'current' : ''} onPointerEnter={() => choose(at)}>
            <rect className="chart-column" x={`${at * width}%`} width={`${width}%`}
              height={HEIGHT} />
            <rect className="chart-bar" x={`${(at + 0.15) * width}%`} width={`${width * 0.7}%`}
              y={HEIGHT - heightOf(value)} height={heightOf(value)} rx={2} />
            {at % every === 0 && (
              <text x={`${(at + 0.5) * width}%`} y={HEIGHT + 18} textAnchor="middle">{tick}</text>
            )}
          </g>
        ))}
      </svg>
    </div>
  );
}

interface MeterProps {
  value: number;
  max: number;
  /** A lighter bar behind the value, such as a projection. */
  extent?: number;
  /** A vertical line, such as a limit. */
  mark?: number;
  /** The name of a colour variable. */
  colour?: string;
}

/** Draws a horizontal bar. It is decorative: the figures must be beside it as text. */
export function Meter({ value, max, extent = 0, mark, colour = 'chart-1' }: MeterProps) {
  const share = (part: number) => `${max > 0 ? Math.max(0, Math.min(part / max, 1)) * 100 : 0}%`;
  return (
    <svg className="meter" height={16} style={{ color: `var(--${colour})` }} aria-hidden>
      <rect className="meter-track" y={4} width="100%" height={8} rx={4} />
      <rect y={4} width={share(extent)} height={8} rx={4} opacity={0.35} />
      <rect y={4} width={share(value)} height={8} rx={4} />
      {mark !== undefined && <line x1={share(mark)} x2={share(mark)} y2={16} />}
    </svg>
  );
}
