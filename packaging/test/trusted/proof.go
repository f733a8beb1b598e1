package trusted

// proofBoundaries lists the code in broker/ and certs/ that need not be trusted, because a bug in it cannot give
// access. The search for trusted code does not follow calls into it.
var proofBoundaries = []claim{{
	[]string{"broker/protocol/refusal/codes.go", "broker/protocol/refusal.Reason.*", "broker/protocol/refusal.Kind.HTTPStatus",
		"broker/policy/problem.go", "broker/statement.Restore.DespiteText", "broker/lib/text/display.go",
		"broker/statement/duration.go", "broker/lib/text/nearest.go", "broker/lib/text/shell.go", "broker/lib/yamlfile/locate.go",
		"broker/lib/yamlfile/pasted.go"},
	"they word a message or a refusal, and do not decide whether there is one",
}, {
	[]string{"broker/statement.Sign", "broker/statement.KeyType.NewKey", "broker/statement.KeyOfPublic",
		"broker/statement.ParsePrivateKey", "broker/statement.Key.SignerFromSeed"},
	"a host signs only its own token, enrolment and reports, and none of those counts towards a grant",
}, {
	[]string{"broker.Merge"},
	"Prove verifies whatever it returns, and brokers can send any selection of statements anyway",
}, {
	[]string{"broker/blockedkey.go", "broker/statement.Block.*", "broker.CheckRemoval", "broker/protocol/hostverify/removal.go",
		"broker/protocol/hostverify.ErrNotPinned", "broker/statement.Removal.*", "broker/policy.Chain.BackingOfSigner",
		"broker/policy.LeftOut", "broker/protocol/logtree/", "broker/statement.Restore.MayLackEvents"},
	"key blocks, a host's removal and a contradictory audit log only stop grants that are validly signed",
}, {
	[]string{"broker/protocol/watch/"},
	"a frame proves nothing: the ledger verifies what is in it",
}, {
	inPolicy("sortSudo", "sortFallback", "sortHours", "sortReview", "sortedEligibilities", "VersionOf"),
	"they prepare a revision for signing, or explain a refused one",
}, {
	append(inPolicy("checker.checkBudget", "checker.checkHours", "checker.checkNetworks", "checker.checkHook"),
		"broker/policy/alerts.go", "broker/policy/archive.go", "broker/policy/dailybudget.go",
		"broker/policy/eligibilityreview.go", "broker/policy/hours.go"),
	"only brokers enforce these settings, so hosts assume that they are ignored",
}, {
	inPolicy("checker.checkReachable", "checker.checkSecurityKeys", "checker.checkReason",
		"checker.checkApproverReason", "checker.checkEmergency", "checker.checkPlainKey", "checker.checkDefault",
		"checker.checkRootEquivalent", "checker.checkSignIn", "checker.checkSignedInFactor",
		"checker.checkProviderReportsMFA", "checker.checkAdminFactors", "checker.checkCommandsOnly", "Dialable"),
	"they refuse settings that nobody could satisfy or that have no effect; the proof enforces each setting as written",
}, {
	append(inPolicy("checker.checkDottedName", "checker.checkPins", "Pin", "Document.GrantKeyType"),
		"broker/statement.Extra.*"),
	"they check the form of fields that no grant depends on, or choose between two accepted key types",
}, {
	[]string{"broker/statement.Report.*", "broker/statement.LogRefused", "broker/statement.RecordingID.*",
		"broker/protocol/hostprivileges/", "broker/protocol/recording/", "broker/protocol/hostaddr/"},
	"they are the formats of reports, recordings and addresses, on which no grant depends",
}}

func inPolicy(names ...string) []string {
	for i, name := range names {
		names[i] = "broker/policy." + name
	}
	return names
}
