"""Takes orders, and tells each customer in their room when an order is confirmed."""

import asyncio
import logging
import os
import secrets
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Annotated
from uuid import UUID, uuid5

from fastapi import Body, Depends, FastAPI, HTTPException
from fastapi.security import HTTPBasic, HTTPBasicCredentials
from roomkeeper import AsyncClient, RefusedError, RoomkeeperError, SigningKey, UnavailableError, UnknownOutcomeError

PASSWORDS = {"ann": "ann-secret", "bob": "bob-secret"}

key = SigningKey.from_file(os.environ["TOKEN_KEY"])
rooms = AsyncClient(
    os.environ["ROOMKEEPER_URL"],
    token=lambda: key.sign("shop", {"shop.*": ["create", "publish", "subscribe"]}),
    ca=os.environ.get("ROOMKEEPER_CA"),
)


async def confirm_orders() -> None:
    async with rooms.follow("shop.orders", consumer="confirmations") as orders:
        async for item in orders:
            if order := item.get("data"):
                # After a crash before the commit, the order arrives again. The derived id keeps the confirmation single.
                id = uuid5(UUID(item["id"]), "confirmed")
                await rooms.publish(f"shop.customer.{order['user']}", {"confirmed": order["product"]}, id=id)
            await orders.commit()


async def keep_confirming() -> None:
    while True:
        try:
            await confirm_orders()
        except (UnavailableError, UnknownOutcomeError):
            logging.exception("resuming at the cursor")
            await asyncio.sleep(1)
        except RefusedError:
            logging.exception("orders are no longer confirmed")
            raise


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    async with rooms:
        consumer = asyncio.create_task(keep_confirming())
        yield
        consumer.cancel()
        with suppress(asyncio.CancelledError):
            await consumer


def authenticate(login: Annotated[HTTPBasicCredentials, Depends(HTTPBasic())]) -> str:
    """Replace this with your application's sign-in."""
    if login.username not in PASSWORDS or not secrets.compare_digest(login.password.encode(), PASSWORDS[login.username].encode()):
        raise HTTPException(401, headers={"WWW-Authenticate": "Basic"})
    return login.username


User = Annotated[str, Depends(authenticate)]
app = FastAPI(lifespan=lifespan)


@app.post("/token")
def create_token(user: User) -> str:
    return key.sign(user, {f"shop.customer.{user}": ["create", "subscribe"]})


@app.put("/orders/{id}")
async def place_order(id: UUID, product: Annotated[str, Body(embed=True, max_length=100)], user: User) -> dict[str, int]:
    try:
        published = await rooms.publish("shop.orders", {"user": user, "product": product}, id=id)
    except RoomkeeperError as error:
        if isinstance(error, RefusedError) and error.code == "conflict":
            raise HTTPException(409, "Another order has this id.") from error
        logging.exception("order %s is not acknowledged", id)
        raise HTTPException(503, "Send the order again with the same id.") from error
    return {"number": published["offsets"][0]}
