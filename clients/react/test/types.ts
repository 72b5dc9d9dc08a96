/** The types of rooms with an app. `npm run check` compiles this file; nothing runs it. */
import { app } from "@roomkeeper/app";
import { appRoom, type Client, type Json, type Room } from "@roomkeeper/client";
import { expectTypeOf } from "vitest";

import { useMessages, usePresence, useView } from "../src/index.js";

export const poll = app({
  on: {
    vote: ({ choice }: { choice: string }) => choice.length,
    close() {},
    note: ({ text }) => String(text),
  },
  views: {
    result: (): Record<string, number> => ({}),
    votes: ({ choice }: { choice: string }) => [choice],
  },
});
const lunch = appRoom<typeof poll>("poll:lunch");

export async function typedRoom(client: Client): Promise<void> {
  const room = client.room(lunch);
  expectTypeOf(await room.ask({ type: "vote", choice: "soup" })).toEqualTypeOf<number>();
  expectTypeOf(await room.ask({ type: "close" })).toEqualTypeOf<null>();
  expectTypeOf(await room.ask({ type: "note", anything: 1 })).toEqualTypeOf<string>();
  expectTypeOf(room.watch("votes", { choice: "soup" }).getSnapshot().value).toEqualTypeOf<string[] | undefined>();
  // @ts-expect-error: no such event
  await room.ask({ type: "voet", choice: "soup" });
  // @ts-expect-error: a field is missing
  await room.ask({ type: "vote" });
  // @ts-expect-error: a field has another type
  room.send({ type: "vote", choice: 1 });
  // @ts-expect-error: no such view
  room.watch("reslut");
  // @ts-expect-error: the view needs arguments
  room.watch("votes");
}

export function useTypedRoom(): void {
  expectTypeOf(useView(lunch, "result").value).toEqualTypeOf<Record<string, number> | undefined>();
  expectTypeOf(useMessages(lunch).ask({ type: "vote", choice: "soup" })).toEqualTypeOf<Promise<number>>();
  usePresence(lunch);
  // @ts-expect-error: no such view
  useView(lunch, "reslut");
  // @ts-expect-error: an argument has another type
  useView(lunch, "votes", { choice: 1 });
  // @ts-expect-error: no such event
  useMessages(lunch).send({ type: "voet" });
}

export function useUntypedRoom<Name extends string>(client: Client, name: string, generic: Name): void {
  expectTypeOf(client.room(name)).toEqualTypeOf<Room>();
  expectTypeOf(client.room<number>(name).ask(1)).toEqualTypeOf<Promise<Json>>();
  expectTypeOf(useView<number>(`poll:${name}`, "any", { a: 1 }).value).toEqualTypeOf<number | undefined>();
  expectTypeOf(useView(generic, "any").value).toEqualTypeOf<Json | undefined>();
  expectTypeOf(["a", "b"].map(useMessages<string>("lobby").send)).toEqualTypeOf<string[]>();
}

/** A name from `JSON.parse` or from JavaScript. */
export function useUnknownRoom(client: Client, text: string): void {
  const name = JSON.parse(text);
  expectTypeOf(client.room(name)).toEqualTypeOf<Room>();
  expectTypeOf(useView(name, "any").value).toEqualTypeOf<Json | undefined>();
  useMessages(name).send("text");
}
