// A unified diff of two texts, in which long runs of equal lines are folded.
import {useMemo, useState} from 'react';
import {diffLines, Line} from './lines';
import './edit.css';

const CONTEXT = 3;
const CLASSES = {' ': 'diff-line', '+': 'diff-line is-added', '-': 'diff-line is-removed'};

function Lines({lines}: {lines: Line[]}) {
  return <>{lines.map((line, i) => (
    <div key={i} className={CLASSES[line.op]}><span>{line.op}</span>{line.text}</div>
  ))}</>;
}

function Run({lines, isFirst, isLast}: {lines: Line[]; isFirst: boolean; isLast: boolean}) {
  const [isOpen, setOpen] = useState(false);
  const [from, to] = [isFirst ? 0 : CONTEXT, lines.length - (isLast ? 0 : CONTEXT)];
  if (lines[0].op !== ' ' || to - from < 2) return <Lines lines={lines} />;
  return <>
    <Lines lines={lines.slice(0, from)} />
    <button type="button" className="diff-fold" onClick={() => setOpen(!isOpen)}>
      {isOpen ? 'Hide' : 'Show'} {to - from} unchanged lines
    </button>
    <Lines lines={lines.slice(isOpen ? from : to)} />
  </>;
}

export function Diff({before, after, label}: {before: string; after: string; label: string}) {
  const runs = useMemo(() => {
    const found: Line[][] = [];
    for (const line of diffLines(before, after)) {
      const last = found[found.length - 1];
      if (last?.[0].op === line.op) last.push(line);
      else found.push([line]);
    }
    return found;
  }, [before, after]);
  return (
    <div className="diff" role="group" aria-label={label}>
      {runs.map((lines, i) => (
        <Run key={i} lines={lines} isFirst={i === 0} isLast={i === runs.length - 1} />
      ))}
    </div>
  );
}
