import type { FormEvent, ReactNode } from "react";

/** Asks for a prefix of room names. */
export function PrefixFilter({ onFilter }: { readonly onFilter: (prefix: string) => void }): ReactNode {
  const filter = (event: FormEvent<HTMLFormElement>) => {
    event.preventDefault();
    onFilter(String(new FormData(event.currentTarget).get("prefix")).trim());
  };
  return (
    <form className="field-row" onSubmit={filter}>
      <input
        name="prefix"
        aria-label="Prefix of room names"
        placeholder="Prefix of room names"
        maxLength={128}
        autoComplete="off"
        spellCheck={false}
      />
      <button type="submit">Filter</button>
    </form>
  );
}
