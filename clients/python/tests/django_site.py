"""A Django site with clients at module level, which `gunicorn --preload` loads and uses before it forks."""

import os

from asgiref.sync import async_to_sync
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, JsonResponse
from django.urls import path
from roomkeeper import AsyncClient, Client

URL = os.environ["NODE_URL"]
client = Client(URL, timeout=120)
async_client = AsyncClient(URL, timeout=120)
client.rooms()
async_to_sync(async_client.rooms)()


def blocking(_: HttpRequest, room: str) -> JsonResponse:
    client.publish(room, room)
    return JsonResponse(client.history(room))


def bridged(_: HttpRequest, room: str) -> JsonResponse:
    async_to_sync(async_client.publish)(room, room)
    return JsonResponse(async_to_sync(async_client.history)(room))


urlpatterns = [path("blocking/<room>", blocking), path("bridged/<room>", bridged)]
settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"], SECRET_KEY="test", DEBUG_PROPAGATE_EXCEPTIONS=True)
application = get_wsgi_application()
