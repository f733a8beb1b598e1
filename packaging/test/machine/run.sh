#!/bin/bash
# run.sh: tests pim-ssh on this machine, which must be disposable, from installing the packages to removing them. The
# machine acts as the broker, the host and the user's computer at once, and every connection stays on 127.0.0.1. `make
# test-machine` runs it from the repository root, with VERSION, DISPOSABLE and optionally PACKAGE_DIR set.
set -Eeuo pipefail
umask 022
export LC_ALL=C.UTF-8 PATH=$PATH:/usr/sbin:/sbin

NAMES=(pim-ssh-host pim-ssh-broker pim-ssh)
DAEMONS=(pim-brokerd.service pim-hostd.socket pim-hostd.service pim-uplink.socket pim-uplink.service)
ACCOUNT=machinetest # like a cloud image's default user, it has an SSH key and sudo without a password
SUDOERS=/etc/sudoers.d/90-$ACCOUNT
WINDOW=30 # seconds until the second grant expires
LIMIT=120 # the timeout of each command and each wait, in seconds

main() {
  check_machine
  work=$(mktemp -d)
  : >"$work/output"
  trap finish EXIT
  trap '((BASH_SUBSHELL)) || echo "a command failed in ${FUNCNAME[0]}, at line $LINENO of $0" >&2' ERR
  trap 'exit 130' INT
  trap 'exit 143' TERM HUP

  step "get the packages" get_packages
  step "log in and use sudo without pim-ssh" prepare
  step "install the packages" install_packages
  step "protect this machine with the README's commands" protect
  step "sudo is refused without a grant" refused_without_grant
  step "log in as root" log_in
  step "sudo works under the grant, and not after it" sudo_under_grant
  step "a grant expires" expire
  step "log in with break-glass while the daemons are stopped" break_glass
  step "remove the packages" remove_packages
  step "sshd, PAM and sudo are as before" check_restored
}

# check_machine exits if the test must not touch this machine, or cannot run on it. It changes nothing.
check_machine() {
  local found program
  [ "${DISPOSABLE:-}" = yes ] ||
    refuse "this test changes sshd, PAM and sudo, and can lock you out. On a VM that you can throw away, run: make test-machine DISPOSABLE=yes"
  [ $EUID = 0 ] || refuse "this test needs root. Run: sudo env \"PATH=\$PATH\" make test-machine DISPOSABLE=yes"
  found=$(installed_files)
  [ -z "$found" ] || refuse "this machine has pim-ssh (${found%%$'\n'*}), which the test would delete. Use a new VM."
  ! getent passwd $ACCOUNT >/dev/null || refuse "the account $ACCOUNT exists, and the test would delete it. Use a new VM."
  [ -d /run/systemd/system ] || refuse "pim-ssh needs systemd, which is not running here. Use a VM."
  for program in sshd ssh sudo script setpriv diff; do
    command -v $program >/dev/null || refuse "$program is missing. Install it, and try again."
  done

  # Choose the package format by how PAM is managed. Checking for rpm would not work, because Ubuntu can have it too.
  if command -v pam-auth-update >/dev/null; then
    format=deb
  elif command -v dnf >/dev/null; then
    format=rpm
  else
    refuse "the packages are for systems based on Debian or RHEL, but this machine has neither pam-auth-update nor dnf."
  fi
  [ -n "${PACKAGE_DIR:-}" ] || command -v go >/dev/null ||
    refuse "go is not on root's PATH. Add it, or set PACKAGE_DIR to a directory with prebuilt packages."
}

# installed_files prints the programs, directories and PAM files of pim-ssh that exist on this machine.
installed_files() {
  command -v pim-ssh pim-brokerd pim-hostd || true
  ls -d {/etc,/var/lib,/usr/lib}/pim-ssh* 2>/dev/null || true
  grep -Rls pam_pim /etc/pam.d || true
}

get_packages() {
  local name matches
  [ -n "${PACKAGE_DIR:-}" ] || build_packages
  packages=()
  for name in "${NAMES[@]}"; do
    case $format in
      deb) matches=("$PACKAGE_DIR/$name"_*"$(dpkg --print-architecture).deb") ;;
      rpm) matches=("$PACKAGE_DIR/$name"-[0-9]*".$(uname -m).rpm") ;;
    esac
    [[ ${#matches[@]} = 1 && -f ${matches[0]} ]] || fail "$PACKAGE_DIR must have exactly one $format of $name for this architecture"
    packages+=("$(realpath "${matches[0]}")")
  done
}

build_packages() {
  PACKAGE_DIR=build
  echo "   building them takes a few minutes"
  if [ $format = deb ]; then
    .ci/deps gcc libc6-dev libpam0g-dev
    make -s package
  else
    dnf install --quiet --assumeyes gcc pam-devel rpm-build
    make -s build man
    ARCH=$(go env GOARCH) DIR=build packaging/stage/pack.sh rpm
  fi
}

prepare() {
  start_sshd
  add_account
  can_sudo || fail "$ACCOUNT cannot log in and use sudo, even without pim-ssh"
  access_settings >"$work/before"
}

start_sshd() {
  local service=sshd.service
  [ $format = rpm ] || service=ssh.service
  if ! systemctl --quiet is-active $service "${service%.*}.socket"; then
    started_sshd=$service
    run systemctl start $service
  fi
  port=$(sshd_settings | awk 'tolower($1) == "port" && !seen++ { print $2 }')
  await_sshd
}

add_account() {
  home=/home/$ACCOUNT
  mkdir "$work/skel"
  run useradd --create-home --skel "$work/skel" --home-dir $home --shell /bin/bash $ACCOUNT
  echo "$ACCOUNT ALL=(ALL) NOPASSWD: ALL" >$SUDOERS
  chmod 440 $SUDOERS

  # Start from an empty environment, because /etc/environment can point at another user's directories, as it does on
  # GitHub's runners.
  as_user=(setpriv --reuid "$ACCOUNT" --regid "$(id -g $ACCOUNT)" --init-groups env -i -C "$home" PATH=/usr/bin:/usr/sbin:/bin:/sbin
    HOME="$home" USER="$ACCOUNT" SHELL=/bin/bash XDG_RUNTIME_DIR="$home/run" LANG=C.UTF-8 TERM=dumb)
  run "${as_user[@]}" bash -ec "umask 077
    mkdir run .ssh
    ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519
    cp .ssh/id_ed25519.pub .ssh/authorized_keys
    printf 'Host db1\n  HostName 127.0.0.1\n  Port $port\n' >.ssh/config"
}

install_packages() {
  local LIMIT=600
  local apt=(env DEBIAN_FRONTEND=noninteractive NEEDRESTART_SUSPEND=y apt-get --yes -o DPkg::Lock::Timeout=300)
  installed=y
  if [ $format = rpm ]; then
    run dnf install --assumeyes "${packages[@]}"
  elif ! run "${apt[@]}" install --no-install-recommends "${packages[@]}"; then
    run "${apt[@]}" update # a new VM may not have the package lists for the dependencies yet
    run "${apt[@]}" install --no-install-recommends "${packages[@]}"
  fi
}

protect() {
  readme 'sudo pim-brokerd setup --address 203.0.113.5:7443'
  await_success
  readme 'pim-ssh init CODE'
  expect '\[y/N\]'
  type_line y
  answered=1
  expect 'folder for the recovery key'
  type_line ''
  await_success
  readme 'pim-ssh host add db1'
  await_success
  readme 'sudo pim-hostd join CODE --enforce'
  await_success
  await_sshd
}

refused_without_grant() {
  sudo_is_refused || fail "$ACCOUNT must be able to log in, but not to use its sudo rule"
  # The agent would detect a broken PAM setup too, but only a few steps later. Other findings do not fail the test.
  run pim-hostd doctor --holes -o json || true
  ! grep -q pam_lets_pass "$work/output" || fail "PAM allows access without a grant"
}

log_in() {
  readme 'ssh root@db1'
  expect 'enter a reason'
  type_line 'testing this machine'
  want_root_shell
  type_line exit
  await_success
}

sudo_under_grant() {
  await "sudo to work" can_sudo
  run "${as_user[@]}" pim-ssh cancel --yes --no-wait
  await "sudo to be refused again" sudo_is_refused
}

expire() {
  local requested=$SECONDS job
  run "${as_user[@]}" pim-ssh request root@db1 --for ${WINDOW}s --why 'waiting for the end'
  start_terminal 'ssh root@db1'
  want_root_shell
  # shellcheck disable=SC2016
  type_line 'nohup sleep 1000 >/dev/null 2>&1 & echo "job=$!."'
  expect 'job=[0-9]+\.'
  job=$(sed -nE 's/.*job=([0-9]+)\..*/\1/p' "$work/output")

  # pim-ssh stops offering a certificate once it expires. Save a copy, to check later that the host refuses it too.
  run "${as_user[@]}" sh -ec 'cp run/pim-ssh/root@db1 saved; cp run/pim-ssh/root@db1-cert.pub saved-cert.pub'
  plain_ssh root saved true || fail "the grant's certificate does not work"
  can_sudo || fail "sudo does not work under the grant"

  await "the session to end" has_ended "$terminal"
  await "the session's background job to end" has_ended "$job"
  # Allow some slack, because a grant's times are whole seconds, and its terminals are hung up during its last second.
  ((SECONDS - requested >= WINDOW - 3)) || fail "the session ended before its grant"
  ((SECONDS - requested <= 2 * WINDOW)) || fail "the session lasted more than twice as long as its grant"
  await "a new login to be refused" login_is_refused
  sudo_is_refused || fail "$ACCOUNT must still be able to log in, but no longer to use sudo"
}

break_glass() {
  run systemctl stop "${DAEMONS[@]}"
  start_terminal 'pim-ssh breakglass open db1 --key ~/.config/pim-ssh/recovery-key'
  want_root_shell sudo
  type_line exit
  await_success
  ! systemctl --quiet is-active "${DAEMONS[@]}" || fail "a pim-ssh daemon was running during the break-glass login"
  run systemctl start "${DAEMONS[@]}"
}

remove_packages() {
  local name
  for name in "${NAMES[@]}"; do
    if [ $format = deb ]; then
      run env DEBIAN_FRONTEND=noninteractive dpkg --purge "$name" || return
    elif rpm --quiet --query "$name"; then
      run rpm --erase "$name" || return
    fi
  done
  # The packages keep the audit log and the recordings on purpose, and the rpms also keep the broker's keys and settings.
  rm -rf /var/lib/pim-ssh/{broker,recordings}
  [ $format = deb ] || rm -f /etc/pim-ssh/broker.yaml
  rmdir /var/lib/pim-ssh /etc/pim-ssh 2>/dev/null || true
  installed=
}

check_restored() {
  access_settings >"$work/after"
  run diff -U 0 "$work/before" "$work/after" || fail "the configuration of sshd, PAM or sudo differs from before the test"
  [ -z "$(installed_files)" ] || fail "left behind: $(installed_files)"
  await_sshd
  can_sudo || fail "$ACCOUNT cannot log in and use sudo as before"
}

# access_settings prints the configuration that controls who can log in and use sudo.
access_settings() {
  local path
  for path in /etc/{ssh,pam.d,security,authselect,sudoers,sudoers.d,sudo.conf,cron.deny,at.deny}; do
    [ -e "$path" ] || continue
    find "$path" -printf '%p %M %u:%g %l\n' | sort
    # shellcheck disable=SC2016
    find "$path" -type f ! -name '*_key' -print0 | sort -z | xargs -0r awk '!/Generated by authselect/ { print FILENAME ": " $0 }'
  done
  sed -n /^sudoers:/p /etc/nsswitch.conf
  sshd_settings
  sudo -l -U $ACCOUNT
}

sshd_settings() {
  [ $format = rpm ] || mkdir -p /run/sshd # sshd -T needs it, and it exists only while the service runs
  sshd -T -C user=root,host=localhost,addr=127.0.0.1
}

# await_sshd waits until sshd accepts connections. It connects twice, because a reload returns before sshd listens
# again, and the old sshd may still answer once.
await_sshd() {
  local connect="read -rt 10 </dev/tcp/127.0.0.1/$port"
  await "sshd to answer at 127.0.0.1:$port" run bash -c "$connect && $connect"
}

# plain_ssh ACCOUNT KEY COMMAND logs in without pim-ssh's client.
plain_ssh() {
  run "${as_user[@]}" ssh -F /dev/null -o BatchMode=yes -o StrictHostKeyChecking=accept-new -o UserKnownHostsFile=plain_hosts \
    -p "$port" -i "$2" "$1@127.0.0.1" "$3"
}

can_sudo() { plain_ssh $ACCOUNT .ssh/id_ed25519 'sudo -n id' && printed '^uid=0\(root\)'; }

sudo_is_refused() { plain_ssh $ACCOUNT .ssh/id_ed25519 '! sudo -n id'; }

login_is_refused() {
  ! plain_ssh root saved true && printed 'Permission denied' &&
    ! run "${as_user[@]}" ssh -o BatchMode=yes root@db1 true && printed 'Permission denied'
}

# readme COMMAND starts one of the README's commands, with this machine's address and with the join code that the
# previous command printed. TestMachineTestScriptRunsSameCommandsAsREADME checks that these calls match the README.
readme() {
  local command=${1/203.0.113.5/127.0.0.1} code
  if [[ $command = *CODE* ]]; then
    code=$(grep -om 1 'pim1\.[[:graph:]]*' "$work/output") || fail "the previous command printed no join code"
    command=${command/CODE/$code}
  fi
  start_terminal "$command"
}

# start_terminal COMMAND starts a command as the test's user, on a new terminal. type_line sends input to it.
start_terminal() {
  echo "   \$ $1"
  rm -f "$work/keyboard" "$work/output"
  mkfifo "$work/keyboard"
  : >"$work/output"
  exec 3<>"$work/keyboard"
  setsid "${as_user[@]}" script --quiet --return --command "$1" /dev/null <&3 &>>"$work/output" 3<&- &
  terminal=$!
  answered=0
}

type_line() { echo "$1" >&3; }

# expect PATTERN waits until the terminal's output matches PATTERN, and fails if the command exits first.
expect() {
  await "the terminal to show: $1" printed_or_ended "$1"
  printed "$1" || fail "the command ended, and did not print: $1"
}

# want_root_shell [sudo] fails unless the shell on the terminal runs as root or, with sudo, can use sudo to become root.
want_root_shell() {
  type_line "echo \"I am \$(${1:-} id -un).\""
  expect 'I am [a-z]*\.'
  printed 'I am root\.' || fail "the shell does not run as root"
}

# await_success waits for the terminal's command to end, and answers yes to its questions.
await_success() {
  await "the command to end" answer_until_ended
  wait "$terminal" || fail "the command exited with $?"
}

answer_until_ended() {
  if (($(grep -ciF '[y/n]' "$work/output") > answered)); then
    type_line y
    answered=$((answered + 1))
  fi
  has_ended "$terminal"
}

printed() { grep -qE "$1" "$work/output"; }

printed_or_ended() { printed "$1" || has_ended "$terminal"; }

# has_ended PID succeeds if that process no longer exists.
has_ended() { [ ! -e "/proc/$1" ]; }

# run COMMAND… runs a command with a timeout, and saves its output for `printed` and for the failure report. timeout
# puts the command in its own process group, so Ctrl-C takes effect only afterwards, and never interrupts the package
# manager.
run() {
  timeout --kill-after 10 "$LIMIT" "$@" </dev/null &>"$work/output" 3<&-
}

# await WHAT COMMAND… repeats a command until it succeeds, and fails the test after LIMIT seconds.
await() {
  poll "${@:2}" || fail "waited $LIMIT seconds for $1"
}

# poll COMMAND… is like await, but returns 1 instead of failing the test.
poll() {
  local deadline=$((SECONDS + LIMIT))
  until "$@"; do
    ((SECONDS < deadline)) || return 1
    sleep 0.2
  done
}

# step TITLE FUNCTION prints the title and runs the function. The failure report names the step.
step() {
  echo "== $1"
  current_step=$1
  step_began=$(date +%s)
  "$2"
}

refuse() {
  echo "make test-machine: $1" >&2
  exit 2
}

fail() {
  echo "$1" >&2
  exit 1
}

# finish runs at every exit. It reports any failure, undoes the test's changes, and prints PASSED or FAILED last.
finish() {
  local status=$? system
  trap '' INT TERM HUP PIPE
  trap - ERR
  set +e
  [ $status = 0 ] || print_diagnostics >&2
  if ! clean_up; then
    cat "$work/output" >&2
    echo "FAILED: could not clean up. Throw this machine away." >&2
    [ $status != 0 ] || exit 1
  fi
  rm -rf "$work"

  system="$(sed -n 's/^PRETTY_NAME=//p' /etc/os-release | tr -d '"'), $(uname -m)"
  case $status in
    0) echo "PASSED on $system, in $SECONDS seconds" ;;
    130 | 143) echo "INTERRUPTED on $system, at the step: $current_step" >&2 ;;
    *) echo "FAILED on $system, at the step: $current_step" >&2 ;;
  esac
  exit $status
}

print_diagnostics() {
  echo "-- the output of the last command"
  tail -n 40 "$work/output" | awk 1 # awk adds the newline that a final prompt lacks
  echo "-- the journal since the step began"
  journalctl --quiet --no-pager --since "@$step_began" | grep -iE 'pim|ssh|sudo|pam' | tail -n 40
}

# clean_up undoes the test's changes. It continues after an error, and then returns 1 at the end.
clean_up() {
  local status=0
  echo "== clean up"
  if [ -n "${terminal:-}" ] && ! has_ended "$terminal"; then
    kill "$terminal"
    poll has_ended "$terminal"
  fi
  if [ -n "${installed:-}" ]; then
    run "${as_user[@]}" pim-ssh cancel --yes --wait 10s # otherwise the grant would outlive the packages
    remove_packages || { cat "$work/output" >&2; status=1; }
  fi
  if getent passwd $ACCOUNT >/dev/null; then
    rm -f $SUDOERS
    run systemctl stop "user-$(id -u $ACCOUNT).slice"
    poll run userdel --remove $ACCOUNT || status=1
  fi
  [ -z "${started_sshd:-}" ] || run systemctl stop "$started_sshd" || status=1
  return $status
}

main
