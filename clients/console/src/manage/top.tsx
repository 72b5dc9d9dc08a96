import { type ReactNode, useEffect, useMemo, useState } from "react";

import { toRoom } from "../route.js";
import { Icon } from "../ui/icon.js";
import { NodeTag } from "../ui/node-tag.js";
import { count } from "../ui/numbers.js";
import { PrefixFilter } from "../ui/prefix-filter.js";
import { Problem } from "../ui/problem.js";
import { useEndpoint } from "../use-address.js";
import { useAnswer } from "../use-answer.js";
import { type Activity, activityMeter } from "./busiest.js";
import "../ui/table.css";
import "./top.css";

const EVERY_MS = 5_000;
const RATE = new Intl.NumberFormat("en", { minimumFractionDigits: 1, maximumFractionDigits: 1 });

/** The rooms and users that store the most messages, measured again and again while the page is visible. */
export function Top(): ReactNode {
  const endpoint = useEndpoint();
  const [prefix, setPrefix] = useState("");
  const measure = useMemo(() => activityMeter(endpoint, prefix), [endpoint, prefix]);
  const { value: activity, error } = useAnswer(measure, EVERY_MS);
  useEffect(() => {
    document.title = "Busiest rooms · Roomkeeper";
    return () => {
      document.title = "Roomkeeper";
    };
  }, []);
  return (
    <div className="top">
      <header>
        <a className="icon-button chat-back" href="#/rooms" aria-label="All rooms">
          <Icon name="back" />
        </a>
        <h1>Busiest rooms and users</h1>
      </header>
      <div className="top-body">
        <PrefixFilter onFilter={setPrefix} />
        <Problem error={error} />
        {activity ? <Tables activity={activity} /> : error === undefined && <p className="hint">Measuring for five seconds …</p>}
      </div>
    </div>
  );
}

function Tables({ activity: { seconds, rooms, users, unreadable, cutAt } }: { readonly activity: Activity }): ReactNode {
  const period = `the last ${count(Math.round(seconds), "second")}`;
  return (
    <>
      {cutAt !== undefined && <p>There are too many rooms: those after “{cutAt}” are not compared. Select some with a prefix.</p>}
      {rooms.length === 0 ? (
        <p className="hint">No room that you can see stored a message in {period}.</p>
      ) : (
        <>
          <table className="table" aria-label="Busiest rooms">
            <thead>
              <tr>
                <th>Room</th>
                <th className="table-number">Owner</th>
                <th className="table-number">Members</th>
                <th className="table-number">Messages/s</th>
              </tr>
            </thead>
            <tbody>
              {rooms.map(({ room, rate, members, owner }) => (
                <tr key={room}>
                  <td>
                    <a href={toRoom(room)}>{room}</a>
                  </td>
                  <td className="table-number">{owner === undefined ? "–" : <NodeTag node={owner} />}</td>
                  <td className="table-number">{members?.toLocaleString("en") ?? "–"}</td>
                  <td className="table-number">{RATE.format(rate)}</td>
                </tr>
              ))}
            </tbody>
          </table>
          <table className="table" aria-label="Busiest users">
            <thead>
              <tr>
                <th>User</th>
                <th className="table-number">Messages/s</th>
              </tr>
            </thead>
            <tbody>
              {users.map(({ user, rate }) => (
                <tr key={user}>
                  <td>{user}</td>
                  <td className="table-number">{RATE.format(rate)}</td>
                </tr>
              ))}
            </tbody>
          </table>
          <p className="hint">
            Measured over {period}, among the rooms that you can see. Users’ rates are estimated from the newest messages of the rooms
            above.
            {unreadable > 0 && ` The senders of ${count(unreadable, "room")} are missing: you need a token with the action history there.`}
          </p>
        </>
      )}
    </>
  );
}
