# finds: breakglass_drill
# says: the last break-glass drill was at 2001-
pim-hostd drilled
sed -i 's/^at: .*/at: 1000000000/' /var/lib/pim-ssh/entries/$(cat /var/lib/pim-ssh/entries/last)
# back
pim-hostd drilled
