#!/usr/bin/env bash
# Builds what the client runs need, once, outside the repository.
#   setup.sh PART...    parts: python node java librdkafka gotests confluent kcat (all without an argument), and
#                       rust, sarama, for the runs on a cluster, and old_python, old_node and old_java, for the run of old clients
# Everything lands under $MILLRACE_CLIENTS_CACHE (~/.cache/millrace-clients); a finished part carries a
# stamp of its pinned versions, so a second run returns at once. What comes from a registry is asked for twice before it
# counts as not to be had. A part that is missing prints "missing PART: why" and does not fail the others; the exit status
# is 3 when any part is missing.
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cache=${MILLRACE_CLIENTS_CACHE:-$HOME/.cache/millrace-clients}
mkdir -p "$cache"
status=0

missing() { # missing PART WHY [LOG]
  echo "missing $1: $2${3:+, see $3: $(grep -v '^ *$' "$3" | tail -n 3 | tr '\n' ' ' | cut -c1-400)}"
  return 3
}
twice() { "$@" || { echo "$1 fails, asking once more"; sleep 3; "$@"; }; }
have() { command -v "$1" >/dev/null 2>&1; }
# Two runs at once (make test beside make test-clients) must not build into one directory.
locked() { local part=$1; shift; ( flock 9; "$@" ) 9>"$cache/.lock-$part"; }
stamp() { cat "$@" | sha256sum | cut -c1-16; }
done_() { [ "$(cat "$cache/$1.stamp" 2>/dev/null)" = "$2" ]; }

python_works() { "$cache/venv/bin/python" -c 'import aiokafka, confluent_kafka, kafka' 2>/dev/null; }
python_() {
  have python3 || { missing python "no python3"; return 3; }
  local want; want=$(stamp "$here/requirements.txt")
  done_ python "$want" && python_works && return # an upgraded python3 leaves a venv that does not work
  rm -rf "$cache/venv" "$cache/python.stamp"
  python3 -m venv "$cache/venv" >"$cache/python.log" 2>&1 || { missing python "python3 -m venv fails" "$cache/python.log"; return 3; }
  twice "$cache/venv/bin/pip" install -q --disable-pip-version-check -r "$here/requirements.txt" >>"$cache/python.log" 2>&1 ||
    { missing python "pip install fails" "$cache/python.log"; return 3; }
  python_works || { missing python "the installed clients cannot be imported"; return 3; }
  echo "$want" >"$cache/python.stamp"
}

node_() {
  have npm && have node || { missing node "no node or npm"; return 3; }
  local want; want=$(stamp "$here/package.json" "$here/package-lock.json")
  done_ node "$want" && return
  rm -rf "$cache/node" "$cache/node.stamp"; mkdir -p "$cache/node"
  cp "$here/package.json" "$here/package-lock.json" "$cache/node/"
  (cd "$cache/node" && twice npm ci --no-audit --no-fund --loglevel=error) >"$cache/node.log" 2>&1 ||
    { missing node "npm ci fails" "$cache/node.log"; return 3; }
  echo "$want" >"$cache/node.stamp"
}

java_() {
  have java && have javac || { missing java "no java or javac"; return 3; }
  have mvn || { missing java "no mvn to fetch the jars"; return 3; }
  local want; want=$(stamp "$here/pom.xml" "$here"/../java/*.java)
  done_ java "$want" && return
  rm -rf "$cache/java" "$cache/java.stamp"; mkdir -p "$cache/java/lib" "$cache/java/classes"
  twice mvn -B -q -f "$here/pom.xml" dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory="$cache/java/lib" >"$cache/java.log" 2>&1 ||
    { missing java "mvn fails" "$cache/java.log"; return 3; }
  javac -cp "$cache/java/lib/*" -d "$cache/java/classes" "$here"/../java/*.java >>"$cache/java.log" 2>&1 ||
    { missing java "javac fails (it wants 17 or newer)" "$cache/java.log"; return 3; }
  echo "$want" >"$cache/java.stamp"
}

rust_() {
  have cargo || { missing rust "no cargo"; return 3; }
  local source=$here/../e2e/clients/rust want; want=$(stamp "$source/Cargo.toml" "$source/src/main.rs")
  done_ rust "$want" && return
  rm -rf "$cache/rust" "$cache/rust.stamp"; cp -r "$source" "$cache/rust"
  (cd "$cache/rust" && twice cargo build --target-dir target) >"$cache/rust.log" 2>&1 ||
    { missing rust "cargo build fails" "$cache/rust.log"; return 3; }
  echo "$want" >"$cache/rust.stamp"
}

librdkafka_() {
  have npm && have make && have gcc && have g++ || { missing librdkafka "needs npm, make, gcc and g++"; return 3; }
  local version=1.10.1 with=
  # Test 0101 skips itself if it was built without RapidJSON, so installing that must cause a rebuild.
  g++ -E -x c++ - <<<'#include <rapidjson/schema.h>' >/dev/null 2>&1 && with=+rapidjson
  done_ librdkafka "$version$with" && return
  rm -rf "$cache/librdkafka" "$cache/package"
  (cd "$cache" && twice npm pack --silent "@confluentinc/kafka-javascript@$version" && tar xzf confluentinc-kafka-javascript-*.tgz package/deps/librdkafka &&
    mv package/deps/librdkafka librdkafka && rm -rf package confluentinc-kafka-javascript-*.tgz && cd librdkafka &&
    chmod +x configure && ./configure --disable-optimization && make -j2 libs && make -C tests -j2 build) >"$cache/librdkafka.log" 2>&1 ||
    { missing librdkafka "build fails" "$cache/librdkafka.log"; return 3; }
  echo "$version$with" >"$cache/librdkafka.stamp"
}

gotests_() {
  have go || { missing gotests "no go"; return 3; }
  local want; want=$(stamp "$here/../go.mod" "$here/../go.sum")
  done_ gotests "$want" && return
  mkdir -p "$cache/gotests"
  (cd "$here/.." && go test -c -o "$cache/gotests/kgo.test" github.com/twmb/franz-go/pkg/kgo &&
    go test -c -o "$cache/gotests/kafkago-sasl.test" github.com/segmentio/kafka-go/sasl &&
    go test -c -o "$cache/gotests/kafkago.test" github.com/segmentio/kafka-go) >"$cache/gotests.log" 2>&1 ||
    { missing gotests "go test -c fails" "$cache/gotests.log"; return 3; }
  echo "$want" >"$cache/gotests.stamp"
}

# confluent-kafka-go's tests, in a module without its cloud and Docker dependencies. The module of 2.16 has no integration tests.
confluent_() {
  have go && have gcc || { missing confluent "needs go and gcc"; return 3; }
  local module=github.com/confluentinc/confluent-kafka-go/v2 version=v2.12.0 compose=github.com/testcontainers/testcontainers-go/modules/compose
  done_ confluent "$version" && return
  rm -rf "$cache/confluent"; mkdir "$cache/confluent"
  (cd "$cache/confluent" && twice go mod download "$module@$version" &&
    cp -r --no-preserve=mode "$(go list -m -f '{{.Dir}}' "$module@$version")/kafka" . && go mod init "$module" &&
    go mod edit -require github.com/stretchr/testify@v1.12.1 -require "$compose@v0.0.0" -replace "$compose=$here/nocompose" &&
    CGO_ENABLED=1 twice go test -c -vet=off -mod=mod -o kafka.test ./kafka && rm -r kafka) >"$cache/confluent.log" 2>&1 ||
    { missing confluent "build fails" "$cache/confluent.log"; return 3; }
  echo "$version" >"$cache/confluent.stamp"
}

# sarama's functional tests, built in sarama's own module, and the proxy through which they reach the brokers.
sarama_() {
  have go || { missing sarama "no go"; return 3; }
  local sarama=github.com/IBM/sarama@v1.62.0 toxiproxy=github.com/Shopify/toxiproxy/v2/cmd/server@v2.12.0
  done_ sarama "$sarama $toxiproxy" && return
  mkdir -p "$cache/sarama"
  (cd "$cache/sarama" && GOBIN=$PWD twice go install "$toxiproxy" && mv server toxiproxy && twice go mod download "$sarama" &&
    ln -sfn "$(go list -m -f '{{.Dir}}' "$sarama")" source && cd -P source &&
    twice go test -c -vet=off -tags functional -o "$cache/sarama/sarama.test") >"$cache/sarama.log" 2>&1 ||
    { missing sarama "build fails" "$cache/sarama.log"; return 3; }
  echo "$sarama $toxiproxy" >"$cache/sarama.stamp"
}

# The copy of six in kafka-python 1.4 cannot be imported from Python 3.12 on, so a current one takes its place.
old_python_works() { "$cache/old_python/bin/python" -c 'import kafka, lz4, snappy' 2>/dev/null; }
old_python_() {
  have python3 || { missing old_python "no python3"; return 3; }
  local want; want=$(stamp "$here/old/requirements.txt")
  done_ old_python "$want" && old_python_works && return
  rm -rf "$cache/old_python" "$cache/old_python.stamp"
  (python3 -m venv "$cache/old_python" && cd "$cache/old_python" &&
    twice bin/pip install -q --disable-pip-version-check -r "$here/old/requirements.txt" &&
    cd lib/python3*/site-packages && cp six.py kafka/vendor/ && old_python_works) >"$cache/old_python.log" 2>&1 ||
    { missing old_python "the installation fails" "$cache/old_python.log"; return 3; }
  echo "$want" >"$cache/old_python.stamp"
}

# kafka-node's optional snappy is left out: it is native code, whose build needs more than the registry.
old_node_() {
  have npm && have node || { missing old_node "no node or npm"; return 3; }
  local want; want=$(stamp "$here"/old/package*.json)
  done_ old_node "$want" && return
  rm -rf "$cache/old_node" "$cache/old_node.stamp"; mkdir -p "$cache/old_node"
  cp "$here"/old/package*.json "$cache/old_node/"
  (cd "$cache/old_node" && twice npm ci --omit=optional --no-audit --no-fund --loglevel=error) >"$cache/old_node.log" 2>&1 ||
    { missing old_node "npm ci fails" "$cache/old_node.log"; return 3; }
  echo "$want" >"$cache/old_node.stamp"
}

old_java_() {
  have java && have javac && have mvn || { missing old_java "needs java, javac and mvn"; return 3; }
  local source=$here/../old/clients/OldClient.java want; want=$(stamp "$here/old/pom.xml" "$source")
  done_ old_java "$want" && return
  rm -rf "$cache/old_java" "$cache/old_java.stamp"
  (twice mvn -B -q -f "$here/old/pom.xml" dependency:copy-dependencies -DoutputDirectory="$cache/old_java" &&
    javac -cp "$cache/old_java/*" -d "$cache/old_java" "$source") >"$cache/old_java.log" 2>&1 ||
    { missing old_java "mvn or javac fails" "$cache/old_java.log"; return 3; }
  echo "$want" >"$cache/old_java.stamp"
}

kcat_() {
  have kcat && return
  have apt-get && [ "$(id -u)" = 0 ] || { missing kcat "no kcat (apt-get install kcat)"; return 3; }
  (apt-get update -qq; DEBIAN_FRONTEND=noninteractive twice apt-get install -y -qq kcat) >"$cache/kcat.log" 2>&1 || missing kcat "apt-get install fails" "$cache/kcat.log"
}

[ $# -gt 0 ] || set -- python node java librdkafka gotests confluent kcat
for part in "$@"; do
  case $part in
  python | node | java | librdkafka | gotests | confluent | sarama | kcat | rust | old_python | old_node | old_java)
    locked "$part" "${part}_" ; rc=$?; [ $rc -eq 0 ] || status=3 ;;
  *) echo "setup.sh: no part $part" >&2; exit 2 ;;
  esac
done
exit $status
