# finds: sudoers_sources
# says: /etc/nsswitch.conf: "sudoers: files sss"
# says: sudoers: sss files
keep /etc/nsswitch.conf
echo sudoers: files sss >>/etc/nsswitch.conf
