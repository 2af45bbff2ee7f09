"""Runs Canaille with one person, and Tenure as its client.

Usage: canaille_server.py ADDRESS TLS_FOLDER CLIENT_SECRET REDIRECT_URI...
"""

# mypy: ignore-errors
import sys

from canaille import create_app
from canaille.app import models
from joserfc.jwk import RSAKey
from werkzeug.serving import run_simple

address, tls_folder, client_secret, *redirect_uris = sys.argv[1:]
app = create_app(
    {
        "SECRET_KEY": "only for this test",
        "SERVER_NAME": address,
        "PREFERRED_URL_SCHEME": "https",
        "CANAILLE": {"DATABASE": "memory"},
        "CANAILLE_OIDC": {
            "ACTIVE_JWKS": [RSAKey.generate_key(2048, auto_kid=True).as_dict(private=True)]
        },
    }
)
with app.app_context():
    person = models.User(user_name="ann", family_name="Ann", password="correct horse")
    app.backend.save(person)
    app.backend.save(models.Group(display_name="qa", members=[person]))
    client = models.Client(
        client_id="tenure",
        client_name="Tenure",
        client_secret=client_secret,
        redirect_uris=redirect_uris,
        grant_types=["authorization_code"],
        response_types=["code"],
        scope=["openid", "email", "profile", "groups"],
        token_endpoint_auth_method="client_secret_basic",
        id_token_signed_response_alg=None,  # Canaille then chooses one
    )
    app.backend.save(client)
    client.audience = [client]
    app.backend.save(client)

host, port = address.split(":")
certificate = (f"{tls_folder}/tls.crt", f"{tls_folder}/tls.key")
run_simple(host, int(port), app, threaded=True, ssl_context=certificate)
