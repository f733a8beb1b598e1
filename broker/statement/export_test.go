package statement

const (
	MaxAccount   = maxAccount
	MaxEntered   = maxEntered
	MaxSignature = maxSignature
)
