# finds: sudoers_after_ours
# says: /etc/sudoers.d/zzz is read after zz-pim-ssh
# says: rename it
new /etc/sudoers.d/zzz
echo 'alice ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/zzz && chmod 440 /etc/sudoers.d/zzz
