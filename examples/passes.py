# Issues passes and removes users from a Python backend. docs/passes.md describes the formats.
import hashlib
import json
import os
import time
from pathlib import Path
from urllib.request import urlopen

import jwt
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat, load_pem_private_key

PRIVATE_KEY = load_pem_private_key(Path("private.pem").read_bytes(), None)

def make_pass(topic, address, edit_key, user, write=False):
    now = time.time_ns() // 1_000_000
    times = {"iat": now / 1000, "exp": (now + 3_600_000) / 1000}
    room = infohash(topic)
    return json.dumps({
        "version": 1,
        "key": edit_key if write else view_key(edit_key),
        "issuers": [public_bytes(PRIVATE_KEY).hex()],
        "pass": sign(**times, aud="easypeers-pass", infohash=room, address=address, write=write, user=user),
        "token": sign(**times, infohashes=[room], easypeers={"user": user["id"], "write": write}),
    })

def remove(topic, user_id):
    # Without `infohash`, the removal is for every room.
    removal = sign(aud="easypeers-removal", iat=time.time(), sub=user_id, infohash=infohash(topic))
    with urlopen("http://localhost:3000/easypeers/removals", removal.encode(), timeout=10) as response:
        if json.load(response).get("accepted") is not True:
            raise RuntimeError("The tracker did not confirm the removal")

def new_key():
    return key_text("edit1-", os.urandom(32))

def view_key(edit_key):
    seed = bytes.fromhex(edit_key[6:70])
    signing = Ed25519PrivateKey.from_private_bytes(derive(seed, "edit key ed25519", 32))
    return key_text("view1-", public_bytes(signing) + derive(seed, "edit key secret", 16))

def key_text(prefix, data):
    return prefix + (data + derive(data, "check of a key", 4, prefix.encode())).hex()

def derive(secret, label, length, salt=None):
    return HKDF(SHA256(), length, salt, f"easypeers/2 {label}".encode()).derive(secret)

def public_bytes(key):
    return key.public_key().public_bytes(Encoding.Raw, PublicFormat.Raw)

def infohash(topic):
    return hashlib.sha1(f"easypeers-{topic}".encode()).hexdigest()

def sign(**claims):
    return jwt.encode(claims, PRIVATE_KEY, algorithm="EdDSA")
