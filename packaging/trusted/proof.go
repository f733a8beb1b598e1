package trusted

// proofEntries are where signed bytes become a grant.
var proofEntries = []claim{{
	[]string{"broker.Prove", "broker.Grant.On", "broker.Grant.LiveOn"},
	"they decide whether signatures make a grant, on which hosts, and until when",
}, {
	[]string{"broker/policy.Genesis", "broker/policy.Chain.Advance"},
	"they decide which policy is in force",
}, {
	[]string{"certs.Check"},
	"it decides whether a certificate gives no more than its grant",
}}

// proofBoundaries are the code in broker/ and certs/ that the first column calls, but that cannot give access.
var proofBoundaries = []claim{}
