package differential

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest/seeded"
)

// accessPackages are the packages, below broker, whose refusals TestAccessDecisionsMatchReferenceModelForEveryOutcome
// must reach.
var accessPackages = []string{".", "statement", "policy", "protocol/mfa", "protocol/idtoken",
	"protocol/idtoken/claims", "protocol/poolenrol", "protocol/hostverify"}

// accessUnreachable lists the refusal codes that TestAccessDecisionsMatchReferenceModelForEveryOutcome cannot reach,
// each with the reason.
var accessUnreachable = map[string]string{
	"blocker-protected":       "its policies have no blocker; TestHostsAcceptTheSameKeyBlocksAsTheReferenceModel requires this refusal",
	"factor-unknown":          "a policy with an unknown MFA method is refused",
	"sign-in-claim-unfit":     "only policies before policy.SSOVersion refuse a name or an account",
	"sign-in-groups-left-out": "only policies before policy.SSOVersion refuse a token without its groups",
	"window-empty":            "every limit of a window lies after its start, or has a refusal of its own that comes first",
}

// requireEveryRefusal fails for each refusal in the source that no case reached, unless accessUnreachable lists it.
func requireEveryRefusal(t *testing.T, outcomes *seeded.Outcomes) {
	codes := refusalCodesInSource(t)
	if !slices.Contains(codes, "approvals-missing") {
		t.Fatalf("found only these refusals in the source: %v", codes)
	}
	for _, code := range codes {
		if reason, isListed := accessUnreachable[code]; !isListed {
			outcomes.Require(t, 0, "refused: "+code)
		} else if outcomes.Cases("refused: "+code) > 0 {
			t.Errorf("a case reached %s, although %s", code, reason)
		}
	}
}

// refusalCodesInSource returns the code in each call of Refuse in accessPackages.
func refusalCodesInSource(t *testing.T) []string {
	codes := map[string]bool{}
	for _, dir := range accessPackages {
		paths, _ := filepath.Glob(filepath.Join("../..", dir, "*.go"))
		if len(paths) == 0 {
			t.Errorf("broker/%s has no source files", dir)
		}
		for _, path := range paths {
			if strings.HasSuffix(path, "_test.go") {
				continue
			}
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for node := range ast.Preorder(file) {
				if code, isRefusal := refusalCodeOf(node); isRefusal {
					codes[code] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(codes))
}

func refusalCodeOf(node ast.Node) (code string, isRefusal bool) {
	call, isCall := node.(*ast.CallExpr)
	if !isCall || len(call.Args) < 2 {
		return "", false
	}
	name, _ := call.Fun.(*ast.Ident)
	if selector, isQualified := call.Fun.(*ast.SelectorExpr); isQualified {
		name = selector.Sel
	}
	literal, isLiteral := call.Args[1].(*ast.BasicLit)
	if name == nil || name.Name != "Refuse" || !isLiteral {
		return "", false
	}
	code, err := strconv.Unquote(literal.Value)
	return code, err == nil
}
