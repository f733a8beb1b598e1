package statement

// WhyPowerOff is the value of Report.Why in a pool host's last readiness report before it powers off. Report.Extra
// cannot carry this, because it is dropped when the report is stored on disk or sent under an older rules version.
const WhyPowerOff = "power-off"

// IsPowerOff reports whether the host says that it has sent all earlier reports, and that its machine is powering off.
func (r Report) IsPowerOff() bool { return r.What == HostReady && r.Why == WhyPowerOff && !r.IsAhead() }
