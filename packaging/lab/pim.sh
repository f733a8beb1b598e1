# pim.sh: installs pim-ssh on the lab's machines from its real packages, and sets it up with the commands in the manual.
# shellcheck shell=bash

# install_layers: installs pim-ssh's packages into a cached overlay layer, once for each kind of machine. It builds the
# packages first, unless that was already done by the caller (who sets LAB_PACKAGED) or by compile_in_background (which
# creates $STATE/packaged).
install_layers() {
  local layers machine name portable='' jobs=() names=' '
  exec 8>"$LAB_CACHE/build.lock"
  flock 8
  [ -n "${LAB_PACKAGED:-}" ] || rm "$STATE/packaged" 2>/dev/null || make -s -C "$REPO" package 8>&-
  layers=$LAB_CACHE/layers-$(digest "$(<"$HERE/pim.sh") $(sha256sum <"$REPO/build/packaged")")

  while read -r machine; do
    [ "$(kind_of "$machine")" != provider ] || continue
    ! is_stock "$machine" || continue
    name=$(layer_of "$machine")
    [[ ! -d $layers/$name && $names != *" $name "* ]] || continue
    [ "$names" != ' ' ] || echo "lab: installing pim-ssh's packages (once)" >&2
    names+="$name "
    describe_system "$(system_of "$machine")"
    if [ "$FORMAT" != deb ] && [ -z "$portable" ]; then # these have the same sources, so the digest covers them too
      make -s -C "$REPO" portable 8>&- </dev/null
      portable=y
    fi
    unshare --mount "$HERE/lab" _build layer "$machine" "$layers" 8>&- </dev/null &
    jobs+=($!)
  done < <(machines)
  await_jobs "${jobs[@]}"

  ln -s "$layers" "$STATE/layers"
  remove_unused_layers
  exec 8>&-
}

# make_layer MACHINE LAYERS: installs the machine's packages into a new layer in the directory LAYERS. It runs in its
# own mount namespace.
make_layer() {
  local package packages install layer root
  layer=$2/$(layer_of "$1")
  root=$layer.made/root
  case $(kind_of "$1") in
    broker) packages=(pim-ssh-broker) ;;
    host) packages=(pim-ssh-host pim-ssh) ;;
    desk) packages=(pim-ssh) ;;
  esac

  mkdir -p "$layer.made"
  mount -t tmpfs -o mode=755 lab "$layer.made"
  mkdir "$layer.made/"{upper,work,root}
  mount -t overlay lab -o "lowerdir=$(tree_of "$1"),upperdir=$layer.made/upper,workdir=$layer.made/work,redirect_dir=on" "$root"
  mount -t tmpfs lab "$root/run"
  mount -t tmpfs lab "$root/tmp"
  mount -t proc proc "$root/proc"

  describe_system "$(system_of "$1")"
  install='dpkg --force-unsafe-io -i /tmp/*.deb'
  for package in "${packages[@]}"; do
    case $FORMAT in
      deb) cp "$REPO/build/${package}_"*"_$(dpkg --print-architecture).deb" "$root/tmp/" ;;
      portable-deb) cp "$REPO/build/linux-$(dpkg --print-architecture)/${package}_"*.deb "$root/tmp/" ;;
      portable-rpm)
        cp "$REPO/build/linux-$(dpkg --print-architecture)/$package"-[0-9]*.rpm "$root/tmp/"
        install='rpm -i /tmp/*.rpm'
        ;;
    esac
  done

  # Use a PID namespace, so that any process that the maintainer scripts leave running is killed afterwards.
  env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin LC_ALL=C.UTF-8 DEBIAN_FRONTEND=noninteractive \
    unshare --pid --fork chroot "$root" sh -c "$install" >"$layer.log" 2>&1 || die "${packages[*]}: $(tail -n 5 "$layer.log")"

  umount -R "$root"
  rm -rf "$layer.part"
  cp -a "$layer.made/upper" "$layer.part"
  mv "$layer.part" "$layer"
}

# remove_unused_layers: deletes the cached layers that no running lab uses.
remove_unused_layers() {
  local layers lab
  for layers in "$LAB_CACHE"/layers-*; do
    for lab in /run/pim-lab/*/layers; do
      [ ! "$lab" -ef "$layers" ] || continue 2
    done
    rm -rf "$layers"
  done
}

# set_up_pim: starts the brokers with a policy, connects the users' clients, and enrols the hosts in enforce mode. It
# does nothing in a lab without a broker.
set_up_pim() {
  local machine user users=("${USERS[@]}") jobs=()
  [ -d "$STATE/machines/b1" ] || return 0
  fill_policy >"$STATE/policy"
  put desk dave policy.yaml <"$STATE/policy"
  as dave pim-ssh policy sign policy.yaml --first --yes --out chain
  as dave cat chain >"$STATE/chain"

  while read -r machine; do
    [ "$(kind_of "$machine")" = broker ] || continue
    set_up_broker "$machine" &
    jobs+=($!)
  done < <(machines)
  await_jobs "${jobs[@]}"

  jobs=()
  on desk install -m 644 /dev/stdin /srv/chain <"$STATE/chain"
  ! has_directory || users+=("${DIRECTORY_USERS[@]}")
  for user in "${users[@]}"; do
    as "$user" pim-ssh login --no-sso --quiet /srv/chain &
    jobs+=($!)
  done
  await_jobs "${jobs[@]}"

  jobs=()
  while read -r machine; do
    [ "$(kind_of "$machine")" = host ] || continue
    ! is_stock "$machine" || continue
    set_up_host "$machine" &
    jobs+=($!)
  done < <(machines)
  await_jobs "${jobs[@]}"
  await_reports "${#jobs[@]}"
}

# await_reports COUNT: waits until the audit log shows that COUNT hosts are in enforce mode. If the lab were saved
# before that, its copies would start with an audit log that shows the hosts in observe mode.
await_reports() {
  local deadline=$((SECONDS + 60))
  until [ "$(as frank pim-ssh audit list 2>/dev/null | sed -n 's/.* HostReported  *\([^ ]*\) .*enforcing, version .*/\1/p' | sort -u | wc -l)" = "$1" ]; do
    [ $SECONDS -lt $deadline ] || die "not every host has reported that it is in enforce mode: $(as dave pim-ssh host list)"
    pause 0.2
  done
}

# set_up_broker MACHINE: bootstraps a broker with the signed policy, and starts it.
set_up_broker() {
  put "$1" root chain <"$STATE/chain"
  on "$1" pim-brokerd bootstrap chain
  on "$1" systemctl --quiet enable --now pim-brokerd
}

# set_up_host MACHINE: enrols a host, starts its agent, and switches it to enforce mode.
set_up_host() {
  local label
  label=$(tier_of "$1")
  as dave pim-ssh host token "$1" ${label:+--label "tier=$label"} --address "$(address_of "$1")" --out "$1.token"
  as dave cat "$1.token" | put "$1" root "$1.token"
  on "$1" pim-hostd enrol "$1.token"
  on "$1" systemctl --quiet enable --now pim-hostd.socket pim-hostd.service
  on "$1" pim-hostd enforce
}

# fill_policy: prints the policy template, with the keys of users, custodians, brokers and recordings filled in.
fill_policy() {
  local policy user machine stanzas='' stanza
  policy=$(<"$STATE/policy.yaml")$'\n'
  ! has_directory || policy=$(fill_issuer "$policy")$'\n'
  [[ $policy != *@recordings@* ]] || policy=${policy//@recordings@/"$(as frank pim-ssh audit keygen --quiet recordings.key)"}
  for user in "${USERS[@]}" "${CUSTODIANS[@]}"; do
    policy=${policy//"@$user@"/"$(<"$STATE/keys/$user.pub")"}
  done

  while read -r machine; do
    [ "$(kind_of "$machine")" = broker ] || continue
    stanza=$(on "$machine" pim-brokerd init --name "$machine" --address "$machine:7443")
    stanzas+=$(grep -v '^brokers:' <<<"$stanza" | sed 's/^ */  /')$'\n'
  done < <(machines)
  printf %s "${policy/$'\n@brokers@\n'/$'\n'"$stanzas"}"
}

# as USER CMD …: runs CMD on desk as USER.
as() {
  "$HERE/lab" as "$1" -- "${@:2}"
}

# put MACHINE ACCOUNT NAME: saves standard input as the file NAME in that account's home directory.
put() {
  "$HERE/lab" exec "$1" --as "$2" -- install -m 600 /dev/stdin "$3"
}

# await_jobs PID …: waits for each background job, and fails if any of them fails.
await_jobs() {
  local pid
  for pid; do wait "$pid"; done
}
