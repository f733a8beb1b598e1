# finds: console_closed
# says: root has no password here
keep /etc/shadow
sed -i 's/^root:/&!/' /etc/shadow
