"""A marketplace's messaging. The backend signs tokens and opens conversations; browsers send their messages straight to the cluster."""

import logging
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import mail
import moderation
from fastapi import FastAPI, HTTPException, Request
from fastapi.responses import FileResponse, JSONResponse
from fastapi.staticfiles import StaticFiles
from market import ACCOUNTS, LISTINGS, NODES, Listing, User, key, name_room, rooms
from roomkeeper import RefusedError, RoomkeeperError, WebhookError


@asynccontextmanager
async def lifespan(_: FastAPI) -> AsyncIterator[None]:
    async with rooms:
        yield


app = FastAPI(lifespan=lifespan)
app.include_router(mail.router)
app.include_router(moderation.router)
# In your own project, this is the folder `dist` of the package @roomkeeper/ui.
app.mount("/ui", StaticFiles(directory=Path(__file__).parent / "../../clients/ui/dist", check_dir=False))


@app.exception_handler(RoomkeeperError)
def explain_failure(request: Request, error: RoomkeeperError) -> JSONResponse:
    if isinstance(error, RefusedError) and error.code == "not_found":
        return JSONResponse({"detail": moderation.NOT_FOUND}, 404)
    logging.error("%s %s failed", request.method, request.url.path, exc_info=error)
    # Every route of this backend is safe to repeat.
    return JSONResponse({"detail": "Messaging is unavailable. Please try again."}, 503)


@app.exception_handler(WebhookError)
def refuse_signature(_: Request, error: WebhookError) -> JSONResponse:
    return JSONResponse({"detail": str(error)}, 400)


@app.get("/")
def show_page() -> FileResponse:
    return FileResponse(Path(__file__).with_name("index.html"))


@app.get("/listings")
def list_listings() -> dict[str, Listing]:
    return LISTINGS


@app.get("/people")
def list_people(_: User) -> dict[str, dict[str, str]]:
    return {id: {"name": account.name} for id, account in ACCOUNTS.items()}


@app.post("/session")
def start_session(user: User) -> dict[str, object]:
    # The token opens only the rooms in which the user has a grant.
    token = key.sign(user, {"dm:*": ["member"]})
    return {"user": user, "token": token, "nodes": NODES, "is_moderator": ACCOUNTS[user].is_moderator}


@app.put("/listings/{id}/conversation")
async def open_conversation(id: str, buyer: User) -> dict[str, str]:
    listing = LISTINGS.get(id)
    if listing is None:
        raise HTTPException(404, "There is no such listing.")
    if listing.seller == buyer:
        raise HTTPException(409, "This is your own listing.")
    room = name_room(id, buyer)
    try:
        await rooms.create(room, members=[buyer, listing.seller], by=buyer, meta={"title": listing.title}, receipts=True, if_missing=True)
    except RefusedError as error:
        # The seller has blocked the buyer.
        if error.code == "forbidden":
            raise HTTPException(403, "You cannot write to this person.") from error
        raise
    return {"room": room}
