package statement

// WhyPowerOff is the Why of a pool host's last readiness report before its machine powers off. It is a fixed word, and no
// member of Extra, because it must survive on the host's disk and under older rules.
const WhyPowerOff = "power-off"

// IsPowerOff reports whether the host says that it has sent all earlier reports, and that its machine is powering off.
func (r Report) IsPowerOff() bool { return r.What == HostReady && r.Why == WhyPowerOff && !r.IsAhead() }
