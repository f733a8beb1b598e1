package statement

// WhyPowerOff is the Why of a pool host's last readiness report before it powers off. It is not a member of Extra,
// because Extra is dropped when the host stores the report on disk or sends it under older rules.
const WhyPowerOff = "power-off"

// IsPowerOff reports whether the host says that it has sent all earlier reports, and that its machine is powering off.
func (r Report) IsPowerOff() bool { return r.What == HostReady && r.Why == WhyPowerOff && !r.IsAhead() }
