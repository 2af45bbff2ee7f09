"""Takes a lock and gives it back, with Python's own library: PORT API_KEY CA_FILE"""

import http.client
import json
import ssl
import sys

port, key, authority = sys.argv[1:]
context = ssl.create_default_context(cafile=authority)
server = http.client.HTTPSConnection("127.0.0.1", int(port), context=context, timeout=20)


def ask(method, target):
    server.request(method, target, headers={"Authorization": f"Bearer {key}"})
    answer = server.getresponse()
    return answer.status, json.load(answer)


status, lock = ask("POST", "/v1/locks/deploy/python?ttl=1m")
print(status, server.sock.version())
print(ask("DELETE", f"/v1/locks/deploy/python?token={lock['token']}")[0])
