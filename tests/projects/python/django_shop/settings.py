"""libpq takes the host, the port and the user from its variables."""

SECRET_KEY = "example"
INSTALLED_APPS = ["shop"]
ROOT_URLCONF = "shop.views"
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "ATOMIC_REQUESTS": True}}
MIDDLEWARE = ["assent.django.JoinMiddleware"]
ASSENT_STEPS = ["shop.orders"]
