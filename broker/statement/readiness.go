package statement

// WhyPowerOff is the Why of a pool host's last readiness report before its machine powers off. It is a fixed word, and no
// member of Extra, because it must survive on the host's disk and under older rules.
const WhyPowerOff = "power-off"

// IsPowerOff reports whether the host says that it has sent all earlier reports, and that its machine is powering off.
func (r Report) IsPowerOff() bool { return r.What == HostReady && r.Why == WhyPowerOff && !r.IsAhead() }

const talliesMember = "tallies"

// PromisesTallies reports whether this is the readiness report of a host that signs tallies of its reports. Without that
// promise in the audit log, a broker could withhold them and pass the host off as an older release.
func (r Report) PromisesTallies() (promises bool) {
	return r.Extra.get(talliesMember, &promises) && promises
}

// PromisingTallies returns a readiness report with that promise.
func (r Report) PromisingTallies() Report {
	r.Extra, _ = r.Extra.with(talliesMember, true) // an Extra that is too large already stays as it is
	return r
}
