package refusal

// outcomes maps each kind to its HTTP status and exit code.
var outcomes = map[Kind]struct{ status, exit int }{
	Invalid:     {400, 1},
	Denied:      {403, 3},
	Missing:     {404, 4},
	Conflict:    {409, 7},
	Expired:     {410, 6},
	Unavailable: {503, 69},
}

// HTTPStatus returns the HTTP status for this kind of refusal, or 500 for an unknown kind.
func (k Kind) HTTPStatus() int {
	if o, known := outcomes[k]; known {
		return o.status
	}
	return 500
}

// ExitCode returns pim-ssh's exit code for this kind of refusal, or 1 for an unknown kind.
func (k Kind) ExitCode() int {
	if o, known := outcomes[k]; known {
		return o.exit
	}
	return 1
}
