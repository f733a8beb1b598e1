# finds: breakglass_drill_failed
# says: sudo asked for a password
pim-hostd drilled "sudo asked for a password"
# back
pim-hostd drilled
sed -i 's/^at: .*/at: 1000000000/' /var/lib/pim-ssh/entries/$(cat /var/lib/pim-ssh/entries/last)
