import { useCallback } from "react";

import { fetchRooms } from "../api.js";
import { useEndpoint } from "../use-address.js";
import { useAnswer } from "../use-answer.js";

const FOUND_MAX = 100;

/**
 * The first names that begin with `prefix`, among all rooms of the cluster: the page's own list ends after a thousand.
 * `undefined` until the node has answered, and empty if it does not.
 */
export function useRoomSearch(prefix: string): readonly string[] | undefined {
  const endpoint = useEndpoint();
  const search = useCallback(
    async () => (prefix === "" ? [] : (await fetchRooms(endpoint, FOUND_MAX, prefix)).rooms.map(({ room }) => room)),
    [endpoint, prefix],
  );
  const { value, error } = useAnswer(search);
  return error === undefined ? value : [];
}
