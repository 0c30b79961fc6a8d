// A product page with the row. tests/browser/react.test.js builds it with the packed client.

import type { List } from "bailiwick";
import "bailiwick/row";
import type { BailiwickRow } from "bailiwick/row";
import { useEffect, useRef, useState } from "react";

export function App({ edge }: { edge: string }) {
  const [item, setItem] = useState("sea-1");
  return (
    <>
      <h1>{item}</h1>
      <button onClick={() => setItem("desert-1")}>Next product</button>
      <Similar edge={edge} item={item} />
    </>
  );
}

function Similar({ edge, item }: { edge: string; item: string }) {
  const ref = useRef<BailiwickRow>(null);
  const [list, setList] = useState<List>();
  useEffect(() => {
    const row = ref.current!;
    const update = () => setList(row.list);
    update();
    row.addEventListener("bailiwick-list", update);
    return () => row.removeEventListener("bailiwick-list", update);
  }, []);
  return (
    <bailiwick-row ref={ref} edge={edge} row="similar" item={item} limit={4} suppressHydrationWarning>
      {list?.items.map(({ item, title }) => (
        <a key={item} slot={`card:${item}`} href={`#${item}`} className="own">
          {title}
        </a>
      ))}
    </bailiwick-row>
  );
}

// @ts-expect-error React would leave the attribute out.
export const mistake = <bailiwick-row fill={false} />;
