"""Checks the bill of materials of a binary: sbom.py target/release/roomkeeper

Against the schema of CycloneDX, and against the binary: that names the source files of crates, for messages of panics."""
import json, re, subprocess, sys
from pathlib import Path

from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator

text = subprocess.run(["tools/sbom.py", sys.argv[1]], check=True, stdout=subprocess.PIPE, text=True).stdout
wrong = JsonStrictValidator(SchemaVersion.V1_6).validate_str(text)
assert wrong is None, wrong

bom = json.loads(text)
names = {component["name"] for component in bom["components"]}
crates = {f"{component['name']}-{component['version']}" for component in bom["components"] if component["purl"].startswith("pkg:cargo/")}
inside = {path.decode() for path in re.findall(rb"/registry/src/[^/]+/([\w.+-]+)/src/", Path(sys.argv[1]).read_bytes())}
assert len(inside) > 50, inside
assert inside <= crates, f"in the binary, but not listed: {inside - crates}"
missing = {"facebook/rocksdb", "quickjs-ng/quickjs", "react-dom", "sucrase"} - names
assert not missing, missing
assert not names & {"proptest", "chaos-tests"}, "only tests use these"

refs = {component["bom-ref"] for component in [bom["metadata"]["component"], *bom["components"]]}
assert {ref for used in bom["dependencies"] for ref in [used["ref"], *used["dependsOn"]]} == refs
print(len(refs), "components,", len(inside), "of them seen in the binary")
