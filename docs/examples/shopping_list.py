"""A shopping list on a cluster: shopping_list.py NODE,NODE,... list|follow|want ITEM|buy ITEM"""

import sys

import masterless


def run(client: masterless.Client, verb: str = "list", *words: str) -> None:
    item = " ".join(words)
    if verb == "want" and item:
        client.add_to_set("shop/list", item)
        client.publish("shop", f"want {item}")
    elif verb == "buy" and item:
        client.remove_from_set("shop/list", item)
        client.increment("shop/bought")
        client.publish("shop", f"buy {item}")
    elif verb == "list":
        print(*client.get("shop/list").json(default=[]), sep="\n")
    elif verb == "follow":
        with client.subscribe("shop", history=True) as messages:
            for message in messages:
                print(message.text, flush=True)
    else:
        raise SystemExit(__doc__)


if __name__ == "__main__":
    if len(sys.argv) < 2:
        raise SystemExit(__doc__)
    try:
        with masterless.Client(sys.argv[1]) as client:
            run(client, *sys.argv[2:])
    except (ValueError, masterless.RequestError, masterless.OutcomeUnknownError) as error:
        raise SystemExit(str(error)) from None
