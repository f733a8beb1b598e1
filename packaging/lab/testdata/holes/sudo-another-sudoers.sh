# finds: sudo_conf_plugin
# says: /etc/sudo.conf: 
# says: set this line in /etc/sudo.conf
keep /etc/sudo.conf; new /etc/sudoers-too
echo 'alice ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers-too
echo Plugin sudoers_policy sudoers.so sudoers_file=/etc/sudoers-too >>/etc/sudo.conf
