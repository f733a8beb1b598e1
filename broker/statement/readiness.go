package statement

// WhyPowerOff is the value of Report.Why in the last HostReady report that a host in a pool sends before it powers off.
// We cannot use Report.Extra for this, because that field is removed when a report is stored on disk or sent under an
// older rules version.
const WhyPowerOff = "power-off"

// IsPowerOff reports whether r is a host's last report before powering off. It is false if r overtook older reports,
// which the host still has to send.
func (r Report) IsPowerOff() bool { return r.What == HostReady && r.Why == WhyPowerOff && !r.IsAhead() }
