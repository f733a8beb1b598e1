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

// HTTPStatus returns the status an answer of this kind carries; 500 for anything outside the closed set.
func (k Kind) HTTPStatus() int {
	if o, known := outcomes[k]; known {
		return o.status
	}
	return 500
}

// ExitCode returns what pim-ssh exits with; 1 for anything outside the closed set.
func (k Kind) ExitCode() int {
	if o, known := outcomes[k]; known {
		return o.exit
	}
	return 1
}
