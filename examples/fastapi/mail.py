"""Mails the users whom the notifying webhook names. The cluster does the waiting, and retries after an error."""

import asyncio
import logging
import os
import smtplib
from email.header import Header
from email.mime.text import MIMEText
from email.utils import formatdate

from fastapi import APIRouter, Request
from market import ACCOUNTS, read_text
from roomkeeper import WebhookSecret
from roomkeeper.types import Recipient, RoomUnread

SMTP_SERVER = os.environ.get("SMTP_SERVER")

secret = WebhookSecret.from_file(os.environ.get("WEBHOOK_SECRET", "webhook.secret"))
router = APIRouter()


@router.post("/hooks/unread", status_code=204)
async def receive_event(request: Request) -> None:
    event = secret.verify(await request.body(), request.headers)
    # `room.cleared` is of no use here: a mail cannot be taken back.
    if event["type"] == "room.unread":
        for recipient in event["data"]["users"]:
            # With `replaces`, the user already has a mail about these messages.
            if recipient["user"] in ACCOUNTS and "replaces" not in recipient:
                await asyncio.to_thread(send, compose(event["data"], recipient))


def compose(unread: RoomUnread, recipient: Recipient) -> MIMEText:
    message = next(each for each in unread["messages"] if each["offset"] == recipient["offset"])
    text = read_text(message.get("data")) or "Sign in to read the message."
    sender = ACCOUNTS[message["from"]].name if message["from"] in ACCOUNTS else "The market"
    mail = MIMEText(f"{sender} wrote:\n\n{text}\n\nUnread messages: {recipient['unread']}\n", "plain", "utf-8")
    title = unread.get("meta", {}).get("title", "your conversation")
    # A seller wrote the title. On one line and encoded, it can neither add headers nor be read as an encoded word.
    mail["Subject"] = Header(" ".join(f"New message about {title}".split()), "utf-8", header_name="Subject").encode()
    mail["From"] = "market@example.com"
    mail["To"] = ACCOUNTS[recipient["user"]].email
    mail["Date"] = formatdate()
    # An event can arrive twice. The repeated mail then has the same id, by which a mailbox can drop it.
    mail["Message-ID"] = f"<{unread['life']}.{recipient['offset']}.{recipient['user']}@example.com>"
    return mail


def send(mail: MIMEText) -> None:
    if not SMTP_SERVER:
        logging.warning("SMTP_SERVER is not set, so this mail to %s is not sent: %r", mail["To"], mail.get_payload(decode=True))
        return
    with smtplib.SMTP(SMTP_SERVER, timeout=5) as smtp:
        try:
            smtp.send_message(mail)
        except smtplib.SMTPRecipientsRefused as error:
            if any(code < 500 for code, _ in error.recipients.values()):
                raise
            # Retrying would hold up the other party's mail for good.
            logging.exception("the mail server refuses %s permanently", mail["To"])
