# finds: mode
# says: /etc/ssh/sshd_config.d has mode
chgrp alice /etc/ssh/sshd_config.d && chmod g+w /etc/ssh/sshd_config.d
# back
chgrp root /etc/ssh/sshd_config.d && chmod g-w /etc/ssh/sshd_config.d
