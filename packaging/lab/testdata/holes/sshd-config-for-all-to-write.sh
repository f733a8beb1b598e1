# finds: mode
# says: /etc/ssh/sshd_config has mode
chmod o+w /etc/ssh/sshd_config
# back
chmod o-w /etc/ssh/sshd_config
