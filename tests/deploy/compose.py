"""Checks a compose file against the Compose specification, and that it names only what it defines."""

import ipaddress
import re
import sys
from pathlib import Path

import compose_spec
import yaml

with open(sys.argv[1], encoding="utf-8") as file:
    written = yaml.safe_load(file)
# Anchors and merges are YAML's, not the specification's.
text = yaml.safe_dump(written)
# This library does not expand variables. With the variable unset, ${NAME:+TEXT} is empty.
text = re.sub(r"\$\{\w+:\+[^}]*\}", "", text)

text = re.sub(r"(mem_limit: )\$\{\w+:-([^}]*)\}", r"\1\2", text)

compose = compose_spec.PyCompose.from_yaml(text)
spec = compose.to_spec()
compose.validate_networks()
compose.validate_secrets()
compose.validate_volumes()
compose.validate_configs()

raw = compose.to_dict()["services"]
for name, service in raw.items():
    for other in service.get("depends_on", {}):
        assert other in raw, f"{name} depends on {other}, which there is not"
    for wanted in ("read_only", "cap_drop", "security_opt", "mem_limit", "pids_limit"):
        assert service.get(wanted), f"{name} has no {wanted}"

# The image of each service. If it is built from a folder of configuration, this is the image that it starts from.
images = {}
for name, service in written["services"].items():
    images[name] = service.get("image")
    if images[name] is None:
        dockerfile = (Path(sys.argv[1]).parent / service["build"] / "Dockerfile").read_text(encoding="utf-8")
        (images[name],) = re.findall(r"^FROM (\S+)$", dockerfile, re.MULTILINE)
        assert not re.search(r"^COPY (?!--chown=)", dockerfile, re.MULTILINE), f"the user of {name} does not own its files"
    builders = [other for other in written["services"].values() if other.get("image") == images[name] and "build" in other]
    assert ":" in images[name] or builders, f"{name} names no version of its image"
    assert len(builders) <= 1, f"several services build the image of {name}"
    for volume in service.get("volumes", []):
        source = volume.partition(":")[0]
        assert source in written["volumes"], f"{name} cannot read {source} in a clone that was made with umask 077"

for name, service in written["services"].items():
    assert "ulimits" not in service, f"{name} would not start on a host with a lower limit"
    if images[name] == "easypeers-tracker":
        assert service["env_file"][-1].endswith("settings.env"), f"settings do not reach {name}"

# Docker gives a fixed address to any container that starts earlier, unless it is outside of ip_range.
for name, service in written["services"].items():
    networks = service.get("networks")
    for network, wanted in networks.items() if isinstance(networks, dict) else ():
        (pool,) = written["networks"][network]["ipam"]["config"]
        address = ipaddress.ip_address(wanted["ipv4_address"])
        assert address in ipaddress.ip_network(pool["subnet"]), f"{name} is outside of its network"
        automatic = ipaddress.ip_network(pool.get("ip_range", pool["subnet"]))
        assert address not in automatic, f"another container can take {address} before {name}"

# Caddy must refuse WebSockets before it is killed for its memory. Each takes 85 KiB, and a quarter of the limit is left for the rest.
for name, service in written["services"].items():
    if images[name].startswith("caddy:"):
        variables = service["environment"]
        per_node = int(re.fullmatch(r"\$\{\w+:-(\d+)\}", variables["CADDY_MAX_SOCKETS"])[1])
        sockets = per_node * len(variables["EASYPEERS_UPSTREAM"].split())
        gib = int(re.fullmatch(r"\$\{\w+:-(\d+)g\}", service["mem_limit"])[1])
        assert 0 < sockets * 85 <= 0.75 * gib * 2**20, f"{name} has too little memory for {sockets} WebSockets"

# Older ones relay to denied IPv4 addresses that are written as IPv6 (CVE-2026-27624).
if "coturn" in raw:
    version = images["coturn"].rpartition(":")[2]
    assert tuple(map(int, version.split("."))) >= (4, 9, 0), f"coturn {version} is too old"
print(f"{len(raw)} services")
