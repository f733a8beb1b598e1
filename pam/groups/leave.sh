# leave.sh MEMBERS USERDB ACCOUNT GRANT NAME:GID...: ends one grant's membership of ACCOUNT in these groups. The userdb file goes with
# the last grant that gives it, and after it what makes the PAM module ask. It may be run again.
m=$1/$3 userdb=$2 account=$3 stem=$4
shift 4
for g; do
	n=${g%:*}
	rm -f "$m/$n/$stem"
	rmdir "$m/$n" 2>/dev/null
	[ -e "$m/$n" ] || rm -f "$userdb/$account:$n.membership"
done
rmdir "$m" 2>/dev/null
:
