import { useState } from "react";

import { client } from "./client";

export function NewChannel() {
  const [error, setError] = useState("");

  async function create(form: FormData): Promise<void> {
    const room = `group:${form.get("name")}`;
    try {
      await client.createRoom(room, { access: "granted" });
      location.hash = room;
      setError("");
    } catch (cause) {
      console.error(cause);
      setError("The channel was not created. Try another name, without spaces.");
    }
  }

  return (
    <form action={create}>
      <input name="name" aria-label="New channel" placeholder="New channel" autoComplete="off" required />
      {error && <p role="alert">{error}</p>}
    </form>
  );
}
