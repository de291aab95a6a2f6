# SPDX-License-Identifier: Apache-2.0
"""The shop in Django, with ATOMIC_REQUESTS on gunicorn's default worker."""

import logging
import os
import threading
import time

import holdfast
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection, transaction
from django.http import HttpResponse
from django.urls import path
from holdfast.django import lock_for_transaction

settings.configure(
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "holdfast", "HOST": "127.0.0.1",
                           "PORT": os.environ["DATABASE_PORT"], "ATOMIC_REQUESTS": True, "CONN_MAX_AGE": None}},
    INSTALLED_APPS=["holdfast.django"], ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"], SECRET_KEY="unused",
)
application = get_wsgi_application()
locks = holdfast.Client()


def claim(name, limit, wait):
    lock = lock_for_transaction(locks, name, wait=wait)
    with connection.cursor() as cursor:
        cursor.execute("SELECT count(*) FROM claims WHERE name = %s", [name])
        if is_left := cursor.fetchone()[0] < limit:
            cursor.execute("INSERT INTO claims VALUES (%s)", [name])
    lock.check()
    return is_left


def respond(name, limit):
    try:
        return HttpResponse(status=201 if claim(name, limit, wait=5) else 409)
    except holdfast.LockBusyError:
        return HttpResponse(status=429)
    except holdfast.UnavailableError:
        return HttpResponse(status=503)


def run_daily():
    while True:
        time.sleep(0.3)
        try:
            with transaction.atomic():
                claim(f"report:{int(time.time())}", 1, wait=0)
        except (holdfast.LockBusyError, holdfast.UnavailableError) as error:
            logging.getLogger(__name__).info("the report is skipped: %s", error)


urlpatterns = [
    path("ready", lambda _: HttpResponse()),
    path("orders/<int:order>", lambda _, order: respond(f"order:{order}", 1)),
    path("stock", lambda _: respond("stock", 500)),
]
threading.Thread(target=run_daily, daemon=True).start()
