"""Stores that OpenSSL and keytool write into the current directory, and an OAuth server on loopback."""

import base64
import json
import shlex
import ssl
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

# Every secret has this in it, so that a search of the logs finds any.
SECRET = "hunter2"
KEYTOOL = "keytool -J-XX:TieredStopAtLevel=1 -noprompt"
# The subject of the client's certificate, as Java writes it.
SUBJECT = "1.2.840.113549.1.9.1=#1603614062,CN=alice,O=A\\, B"
# The client's key in each format.
KEYSTORES = ["alice.pem", "pkcs1.pem", "aes.pem", "des.pem", "alice.p12", "legacy.p12", "keytool.p12", "alice.jks"]
TRUSTSTORES = ["ca.crt", "trust.jks", "trust.p12", "bare.p12"]


def run(line: str, text: bytes = b"") -> bytes:
    done = subprocess.run(shlex.split(line), input=text, capture_output=True, timeout=300, check=False)
    assert done.returncode == 0, f"{line}: {done.stdout!r} {done.stderr!r}"
    return done.stdout


def issue(name: str, subject: str, authority: str = "ca", days: int = 30, key: str = "rsa:2048") -> None:
    request = run(f"openssl req -newkey {key} -nodes -keyout {name}.key -subj '{subject}' -addext subjectAltName=IP:127.0.0.1")
    run(f"openssl x509 -req -CA {authority}.crt -CAkey {authority}.key -days {days} -copy_extensions copy -out {name}.crt", request)
    Path(f"{name}.pem").write_text(Path(f"{name}.key").read_text() + Path(f"{name}.crt").read_text())
    run(f"openssl pkcs12 -export -in {name}.pem -certfile {authority}.crt -name own -passout pass:{SECRET} -out {name}.p12")


def make_stores() -> None:
    for name in ("ca", "other"):
        run(f"openssl req -x509 -newkey rsa:2048 -nodes -keyout {name}.key -subj /CN=ca -out {name}.crt")
    issue("node", "/CN=node")
    issue("renewed", "/CN=node", key="ec -pkeyopt ec_paramgen_curve:P-256")
    issue("alice", "/O=A, B/CN=alice/emailAddress=a@b")
    issue("foreign", "/CN=node", "other")
    issue("expired", "/CN=node", days=-1)
    for name, how in [("pkcs1", "rsa -traditional"), ("aes", "pkcs8 -topk8"), ("des", "pkcs8 -topk8 -v1 PBE-SHA1-3DES")]:
        Path(f"{name}.pem").write_bytes(run(f"openssl {how} -in alice.key -passout pass:{SECRET}") + Path("alice.crt").read_bytes())
    run(f"openssl pkcs12 -export -legacy -in alice.pem -passout pass:{SECRET} -out legacy.p12")
    run(f"openssl pkcs12 -export -nokeys -in ca.crt -passout pass:{SECRET} -out bare.p12")
    for source, name in [("node", "node.jks"), ("alice", "alice.jks"), ("alice", "keytool.p12")]:
        run(f"{KEYTOOL} -importkeystore -srckeystore {source}.p12 -srcstorepass {SECRET} -srcalias own -destkeystore {name} "
            f"-deststoretype {kind(name)} -deststorepass {SECRET} -destkeypass {key_password(name)}")
    for name in ("trust.jks", "trust.p12"):
        run(f"{KEYTOOL} -importcert -file ca.crt -keystore {name} -storetype {kind(name)} -storepass {SECRET}")


def kind(name: str) -> str:
    return {"jks": "JKS", "p12": "PKCS12"}.get(name[-3:], "PEM")


def key_password(name: str) -> str:
    return SECRET + "-key" * (kind(name) == "JKS")


def store(which: str, name: str) -> dict[str, str]:
    """The settings of a `keystore` or `truststore`."""
    settings = {f"ssl.{which}.location": name, f"ssl.{which}.type": kind(name)}
    if kind(name) != "PEM":
        settings[f"ssl.{which}.password"] = SECRET
    if which == "keystore" and (kind(name) == "JKS" or b"ENCRYPTED" in Path(name).read_bytes()):
        settings["ssl.key.password"] = key_password(name)
    return settings


def encoded(data: bytes) -> str:
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def token(is_valid: bool) -> str:
    claims = {"sub": "alice", "aud": "kafka", "iss": "test", "iat": int(time.time()), "exp": int(time.time()) + 3600}
    signed = ".".join(encoded(json.dumps(part).encode()) for part in ({"alg": "RS256", "kid": "1"}, claims))
    return signed + "." + encoded(run(f"openssl dgst -sha256 -sign {'ca' if is_valid else 'other'}.key", signed.encode()))


class Issuer(BaseHTTPRequestHandler):
    """GET gives the key set. POST gives a token, which is signed by a foreign key if the client's secret is wrong."""

    def do_GET(self) -> None:
        modulus = bytes.fromhex(run("openssl rsa -in ca.key -noout -modulus").decode().split("=")[1])
        self.answer({"keys": [{"kty": "RSA", "kid": "1", "use": "sig", "n": encoded(modulus), "e": "AQAB"}]})

    def do_POST(self) -> None:
        assert b"grant_type=client_credentials" in self.rfile.read(int(self.headers["Content-Length"]))
        is_valid = base64.b64decode(self.headers["Authorization"].split()[1]).decode() == f"alice:{SECRET}"
        self.answer({"access_token": token(is_valid), "expires_in": 3600})

    def answer(self, value: object) -> None:
        body = json.dumps(value).encode()
        self.wfile.write(b"HTTP/1.0 200 OK\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))


def serve_issuer(scheme: str) -> str:
    server = ThreadingHTTPServer(("127.0.0.1", 0), Issuer)
    if scheme == "https":
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain("node.pem")
        server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    return f"{scheme}://127.0.0.1:{server.server_port}/"
