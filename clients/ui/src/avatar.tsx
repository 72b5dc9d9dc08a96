import { type ReactNode, useState } from "react";

import { usePeople } from "./people.js";
import type { Person } from "./types.js";

/** Dark colours between these would be hard to tell apart. Consecutive ids get consecutive entries. */
const HUES = [25, 145, 295, 62, 255, 345, 200];

export const hueOf = (seed: string): number => HUES[[...seed].reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) % HUES.length, 0)]!;

/** A picture, or else a first letter on a colour that follows from `seed`. */
export function Portrait({ seed, name, avatar }: Person & { seed: string }) {
  const [broken, setBroken] = useState<string>();
  if (avatar && avatar !== broken) {
    return <img className="rk-avatar" src={avatar} alt="" referrerPolicy="no-referrer" onError={() => setBroken(avatar)} />;
  }
  return (
    <span className="rk-avatar" style={{ background: `oklch(0.52 0.15 ${hueOf(seed)})` }} aria-hidden="true">
      {/[\p{L}\p{N}\p{Extended_Pictographic}]/u.exec(name)?.[0]}
    </span>
  );
}

export const ErasedPortrait = (): ReactNode => <span className="rk-avatar rk-erased" />;

/** A user's picture from `people`. Its size follows the font's. Screen readers skip it, so put the name beside it. */
export function Avatar({ user }: { user: string }): ReactNode {
  return <Portrait seed={user} {...usePeople([user])(user)} />;
}
