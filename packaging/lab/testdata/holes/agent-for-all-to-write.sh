# finds: mode
# says: /usr/sbin/pim-hostd has mode
chmod o+w /usr/sbin/pim-hostd
# back
chmod o-w /usr/sbin/pim-hostd
