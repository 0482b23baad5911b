"""A Django application in one file. It keeps each note as a row and as a persistent message."""

import sys
from pathlib import Path

import django
import pika
from django.conf import settings
from django.core.management import execute_from_command_line
from django.http import HttpRequest, HttpResponse
from django.urls import path

DATABASE = {"ENGINE": "django.db.backends.postgresql", "HOST": "db", "NAME": "notes", "USER": "postgres"}
APPS = ["django.contrib.contenttypes", "django.contrib.auth"]
settings.configure(SECRET_KEY="lab", ALLOWED_HOSTS=["*"], ROOT_URLCONF=__name__, INSTALLED_APPS=APPS, DATABASES={"default": DATABASE})
django.setup()

from django.contrib.auth.models import Group


def write(_: HttpRequest, text: str) -> HttpResponse:
    with pika.BlockingConnection(pika.ConnectionParameters("queue")) as connection:
        channel = connection.channel()
        channel.queue_declare("notes", durable=True)
        channel.confirm_delivery()
        channel.basic_publish("", "notes", text.encode(), pika.BasicProperties(delivery_mode=2), mandatory=True)
    Group.objects.create(name=text)
    return HttpResponse("confirmed")


def read(_: HttpRequest) -> HttpResponse:
    # The end of the connection returns the unacknowledged messages to the queue.
    with pika.BlockingConnection(pika.ConnectionParameters("queue")) as connection:
        channel = connection.channel()
        channel.queue_declare("notes", durable=True)
        messages = sorted(body.decode() for body in iter(lambda: channel.basic_get("notes")[2], None))
    rows = sorted(Group.objects.values_list("name", flat=True))
    return HttpResponse(f"version {Path('version').read_text().strip()}; rows {' '.join(rows)}; messages {' '.join(messages)}")


urlpatterns = [path("write/<text>", write), path("read", read)]

if __name__ == "__main__":
    execute_from_command_line(sys.argv)
