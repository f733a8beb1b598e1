# finds: console_closed
# says: root has no password on this host
keep /etc/shadow
sed -i 's/^root:/&!/' /etc/shadow
