# systems.sh: the systems that a machine can have. All are made of Debian's packages: for Ubuntu, the RHEL family and
# Windows they are stand-ins.
# shellcheck shell=bash disable=SC2034
SYSTEMS=(bookworm trixie bullseye forky sudo-rs rhel-layout selinux wine directory cloud in-use in-use-sudo-rs in-use-containers)

COMMON_PACKAGES=systemd,systemd-sysv,dbus,dbus-user-session,sudo,openssh-server,openssh-client,openssh-sftp-server,libpam-systemd,libnss-systemd
COMMON_PACKAGES+=,libpam-runtime,iproute2,procps,at,cron,tmux,screen,rsync,netcat-openbsd

# The software of a host that is in use, and its clients for desk.
IN_USE_PACKAGES=postgresql,nginx,ifupdown,busybox,fuse3,bindfs,borgbackup,monitoring-plugins-basic,nagios-nrpe-server
IN_USE_PACKAGES+=,nagios-nrpe-plugin,supervisor,git,ansible-core,python3-apt,acl,pkexec,logrotate,curl,xauth,lsof,login
CONTAINER_PACKAGES=docker.io,docker-cli,docker-compose,podman,crun,catatonit,aardvark-dns,nftables,passt,uidmap,systemd-container

# describe_system NAME: set
#   SUITE, PACKAGES  what is installed from Debian
#   BASE             the name of that installation, which two systems may share
#   ADAPTER          a script beside this one that changes a copy of it, if there is one: ADAPTER TREE
#   FORMAT           how pim-ssh gets there: deb (make package), portable-deb or portable-rpm (make portable)
describe_system() {
  SUITE=$1 BASE=$1 PACKAGES=$COMMON_PACKAGES ADAPTER='' FORMAT=deb
  case $1 in
    bookworm) PACKAGES+=,opendoas ;;
    # Adds Ubuntu's apt hook (needrestart), the packages that Ansible and the CIS benchmark need, and mosh.
    trixie) PACKAGES+=,opendoas,login,needrestart,pkexec,python3,python3-apt,sudo-rs,libpam-pwquality,mosh ;;
    bullseye) FORMAT=portable-deb ;;
    forky | sudo-rs)
      SUITE=forky BASE=forky PACKAGES+=,login,sudo-rs,rust-coreutils
      [ "$1" = forky ] || ADAPTER=sudo-rs.sh
      ;;
    rhel-layout)
      SUITE=trixie ADAPTER=rhel-layout.sh FORMAT=portable-rpm
      PACKAGES+=,login,authselect,rpm,dnf,python3,libpam-pwquality,libpam-sss,libnss-sss,libsss-sudo,libnss-myhostname
      ;;
    # For a virtual machine, because a container has no SELinux of its own.
    selinux) SUITE=trixie PACKAGES+=,opendoas,login,udev,kmod,tiny-initramfs,linux-image-cloud-amd64,selinux-policy-default,policycoreutils,selinux-utils ;;
    cloud) SUITE=bookworm PACKAGES+=,cloud-init,curl ;;
    in-use) SUITE=bookworm PACKAGES+=,$IN_USE_PACKAGES,isc-dhcp-client ;;
    in-use-sudo-rs) SUITE=forky ADAPTER=sudo-rs.sh PACKAGES+=,$IN_USE_PACKAGES,dhcpcd-base,sudo-rs,rust-coreutils ;;
    in-use-containers) SUITE=trixie ADAPTER=containers.sh PACKAGES+=,$IN_USE_PACKAGES,dhcpcd-base,$CONTAINER_PACKAGES ;;
    wine) SUITE=trixie PACKAGES+=,login,wine,wine64 ;;
    # For `lab up --directory`: the provider, the hosts and desk. The portal asks for a web server, and the package of
    # its uwsgi application is the smallest that counts as one.
    directory)
      SUITE=trixie ADAPTER=directory/adapter.sh
      PACKAGES+=,login,openssl,slapd,ldap-utils,sssd-ldap,sssd-tools,libpam-sss,libnss-sss
      PACKAGES+=,lemonldap-ng-uwsgi-app,liblemonldap-ng-portal-perl,starman,libnet-ldap-perl,libio-socket-timeout-perl,libcrypt-jwt-perl
      PACKAGES+=,libio-string-perl,libstring-random-perl,libhtml-form-perl,liblwp-protocol-https-perl
      ;;
    *) die "no system \"$1\": ${SYSTEMS[*]}" 2 ;;
  esac
}
