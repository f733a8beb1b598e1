package api

import "pim-ssh/broker/statement"

// HeaderBlocks, on a host's watch, is broker.BlocksDigest of the keys that the host refuses. Only hosts that send it
// get frames with Blocks: older ones cannot read them.
const HeaderBlocks = "PIM-Blocks"

// BlocksFrame has blocks and lifts, in the order of the record. A stream brings the newest statement about every key
// that was ever blocked, unless the host's digest shows that it has them, and then each new one. The first such frame
// of a stream comes also when it is empty.
type BlocksFrame struct {
	Keys []KeyStatement `json:"keys"`
	More bool           `json:"more,omitzero"` // the next frame of this kind follows at once
	All  bool           `json:"all,omitzero"`  // these frames name every key that the record knows of
}

// KeyStatement is the newest block or lift of one key. A statement may name other keys too, which have newer ones.
type KeyStatement struct {
	Key   statement.Key   `json:"key"`
	Proof statement.Proof `json:"proof"`
}
