#!/bin/bash
# Installs, uses and removes each form of the release. Only for the throwaway root of run.sh, which has the clone in /src.
set -euxo pipefail
[[ $0 = /checks.sh ]]
set +h # the program's path changes
export HOME=/root
arch=$(dpkg --print-architecture)

as_user() { setpriv --reuid 1000 --regid 1000 --clear-groups env -C /home/user HOME=/home/user "$@"; }

# first_commands PROGRAM TOPIC: those of the README.
first_commands() {
  as_user "$1" topic create "$2" --partitions 3 --timeout 1m
  echo hello | as_user "$1" produce "$2" --timeout 1m
  [[ $(as_user "$1" consume "$2" --timeout 1m) = hello ]]
}

# installed PREFIX
installed() {
  ls "$1"/share/{man/man1/millrace-serve.1*,bash-completion/completions/millrace,zsh/*/_millrace,fish/*/millrace.fish}
  diff -r /src/packaging/helm/millrace "$1/share/millrace/chart"
}

# use_service PREFIX TOPIC [UNIT] also reads what earlier installations wrote.
topics=()
use_service() {
  installed "$1"
  systemctl enable --now "${3:-millrace}"
  pid=$(systemctl show -P MainPID millrace)
  [[ $(readlink "/proc/$pid/exe") = "$1/bin/millrace" && $(stat -c %u "/proc/$pid") != 0 ]]
  first_commands "$1/bin/millrace" "$2"
  topics+=("$2")
  for topic in "${topics[@]}"; do
    [[ $(as_user "$1/bin/millrace" consume "$topic" --timeout 1m) = hello ]]
  done
}

# upgrade COMMAND...: the service restarts, stays enabled and keeps its settings.
upgrade() {
  echo "# edited for $1" >>/etc/millrace/broker.properties
  "$@"
  [[ ! -e /proc/$pid ]]
  systemctl is-active millrace
  systemctl is-enabled millrace
  grep "edited for $1" /etc/millrace/broker.properties
  pid=$(systemctl show -P MainPID millrace)
}

# secure_service follows docs/security.md, on the data that the open service wrote, and goes back.
secure_service() {
  cd /root
  millrace secure --host localhost --mqtt
  echo millrace.audit.log=/var/lib/millrace/audit.log >>secure/broker.properties
  sed -n '/^## With systemd/,/^## Close/s/^    //p' /src/docs/security.md | bash -ex
  [[ $(millrace consume deb --client-config secure/admin.properties --timeout 1m) = hello ]]
  echo password | millrace user create anna --data-dir /var/lib/millrace
  millrace secure --renew
  install -m 640 -g millrace secure/broker.pem /etc/millrace/
  systemctl reload millrace
  millrace user list --client-config secure/admin.properties | grep anna

  mv /etc/millrace/broker.properties{~,}
  if systemctl restart millrace; then false; fi
  grep -q anna /var/lib/millrace/audit.log
  echo millrace.security.downgrade=true >>/etc/millrace/broker.properties
  systemctl restart millrace
  use_service /usr/local reopened
}

# removed DIR...: /.upper holds all that was written to /usr.
removed() {
  [[ ! -e /proc/$pid && -z $(find /.upper /usr/local /etc/systemd "$@" -name '*millrace*' ! -type c) ]]
}

(cd /src/dist && sha256sum --check SHA256SUMS)

archive='/home/user/my downloads'
as_user mkdir "$archive"
as_user tar -xzf /src/dist/*-"$arch".tar.gz -C "$archive" --strip-components 1
as_user PREFIX=/home/user/.local "$archive/install.sh"
installed /home/user/.local
systemd-run --unit by-hand -p Type=notify -p User=user -p WorkingDirectory=/home/user /home/user/.local/bin/millrace serve --data-dir data
pid=$(systemctl show -P MainPID by-hand)
first_commands "$archive/bin/millrace" greetings
systemctl stop by-hand
as_user PREFIX=/home/user/.local "$archive/install.sh" --uninstall
removed /home/user/.local
echo 'ok: archive, without root'

dpkg --install /src/dist/*_"$arch".deb
use_service /usr deb
upgrade dpkg --install /src/dist/*_"$arch".deb
dpkg --remove millrace
removed
grep edited /etc/millrace/broker.properties
dpkg --purge millrace
removed /etc
echo 'ok: deb'

rpm --install /src/dist/*."$(uname -m)".rpm
rpm --verify millrace
use_service /usr rpm
upgrade rpm --reinstall /src/dist/*."$(uname -m)".rpm
rpm --erase millrace
removed
grep edited /etc/millrace/broker.properties.rpmsave
echo 'ok: rpm'

PREFIX='/opt/a broker' "$archive/install.sh"
use_service '/opt/a broker' archive '/opt/a broker/lib/systemd/system/millrace.service'
if PREFIX='/opt/a broker' "$archive/install.sh" --uninstall; then false; fi
systemctl disable --now millrace
PREFIX='/opt/a broker' "$archive/install.sh" --uninstall
rm -r '/opt/a broker/etc/millrace'
removed /opt
echo 'ok: archive, as a service'

mv /etc/millrace/broker.properties{.rpmsave,}
make -C /src install GO=false
use_service /usr/local clone
secure_service
echo 'ok: secured service'
make -C /src uninstall GO=false
removed
grep edited /etc/millrace/broker.properties
echo 'ok: make install, without Go'

echo 'ok: all'
