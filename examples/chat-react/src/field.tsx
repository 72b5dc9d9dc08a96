import { useState } from "react";

export function Field({ label, onEnter }: { label: string; onEnter: (text: string) => unknown }) {
  const [error, setError] = useState("");

  async function submit(form: FormData): Promise<void> {
    try {
      await onEnter(String(form.get("text")));
      setError("");
    } catch (cause) {
      setError((cause as Error).message);
    }
  }

  return (
    <form action={submit}>
      <input name="text" aria-label={label} placeholder={label} autoComplete="off" required />
      {error && <p role="alert">{error}</p>}
    </form>
  );
}
