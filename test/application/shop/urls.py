from django.http import HttpResponse
from django.urls import path

from shop.models import Customer


def customers(request):
    """Reads what every version of the models has."""
    names = Customer.objects.order_by("id").values_list("name", flat=True)[:100]
    return HttpResponse("\n".join(names), content_type="text/plain")


urlpatterns = [path("", customers)]
