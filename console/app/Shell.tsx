// The frame around every page: navigation, top bar, connection banner and the global keys.
import { useEffect, useRef, useState } from 'react';
import { Crumb, SetCrumbs, Toasts, Unavailable } from '../ui';
import { ConnectionBanner, useOutage } from './Connection';
import { KeysDialog, useKeys } from './Keys';
import { Navigation } from './Navigation';
import { Outlet } from './Outlet';
import { Palette } from './Palette';
import { usePath } from './router';
import { TopBar } from './TopBar';

export type Overlay = '' | 'search' | 'keys' | 'menu';

export function Shell() {
  const [overlay, setOverlay] = useState<Overlay>('');
  const [crumbs, setCrumbs] = useState<Crumb[]>([]);
  const main = useRef<HTMLElement>(null);
  const path = usePath();
  const outage = useOutage();
  const close = () => setOverlay('');
  useKeys(setOverlay);
  useEffect(() => {
    close();
    if (!document.activeElement?.closest('.tabs') && history.state?.isPushed) {
      main.current!.scrollTop = 0;
      main.current!.focus();
    }
  }, [path]);
  return (
    <div className="shell">
      <a className="skip button" href="#main" onClick={(event) => {
        event.preventDefault();
        main.current!.focus();
      }}>Skip to the content</a>
      <Navigation isOpen={overlay === 'menu'} open={setOverlay} />
      <div className="shell-content">
        <TopBar crumbs={crumbs} isMenuOpen={overlay === 'menu'} open={setOverlay} />
        <ConnectionBanner />
        <main id="main" ref={main} tabIndex={-1} className={outage ? 'is-stale' : undefined}>
          <Unavailable.Provider value={outage}>
            <SetCrumbs.Provider value={setCrumbs}><Outlet /></SetCrumbs.Provider>
          </Unavailable.Provider>
        </main>
      </div>
      {overlay === 'search' && <Palette onClose={close} open={setOverlay} />}
      {overlay === 'keys' && <KeysDialog onClose={close} />}
      <Toasts />
    </div>
  );
}
