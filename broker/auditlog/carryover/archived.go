package carryover

import "errors"

// ErrArchived means that a broker was asked for an event that it has dropped: only the archive has it.
var ErrArchived = errors.New("the event is archived")
