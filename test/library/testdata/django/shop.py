"""A Django application that responds with the size of the request's body."""

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpResponse
from django.urls import re_path

# CommonMiddleware adds Content-Length, without which HAProxy would reuse no connection.
settings.configure(
    ALLOWED_HOSTS=["shop.example"],
    MIDDLEWARE=["django.middleware.common.CommonMiddleware"],
    ROOT_URLCONF=__name__,
    SECRET_KEY="test",
)
urlpatterns = [re_path("", lambda request: HttpResponse(str(len(request.body))))]
application = get_wsgi_application()
