package phone

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"io"
	"net/http"

	"github.com/go-json-experiment/json"
	"github.com/spf13/cobra"

	"pim-ssh/broker"
	"pim-ssh/broker/api"
	"pim-ssh/broker/client"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// passkeyJSON is what `passkey add -o json` prints.
type passkeyJSON struct {
	Person      statement.Person `json:"person"`
	Passkey     statement.Key    `json:"passkey"`
	Fingerprint string           `json:"fingerprint"`
}

// PasskeyCommand is pim-ssh passkey.
func PasskeyCommand(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{Use: "passkey", Short: "answer requests from your phone"}
	cmd.AddCommand(&cobra.Command{
		Use:   "add",
		Short: "make a passkey on your phone, with a QR code",
		Long: "Shows a link to the policy's page as a QR code. The phone that opens it makes a passkey, and this\n" +
			"prints its public key. The passkey counts once the stewards have listed it in the policy.",
		Args: cli.NoArgs("pim-ssh passkey add"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := env.Connect(cmd.Context())
			if err != nil {
				return err
			}
			return addPasskey(cmd.Context(), c, http.DefaultTransport)
		},
	})
	return cli.Group(cmd)
}

func addPasskey(ctx context.Context, c *cli.Connection, transport http.RoundTripper) error {
	page := c.Policy().Page
	if page == "" {
		return cli.Missing("the stewards name it under page: man pim-ssh-page", "the policy names no page for phones")
	}
	if err := c.CheckListedKey("enrolling a passkey"); err != nil {
		return err
	}
	if len(c.Policy().People[c.Person()].Passkeys) >= policy.MaxPasskeys {
		return cli.Denied("ask a steward to remove one", "you have %d passkeys, and nobody may have more", policy.MaxPasskeys)
	}
	secret := make([]byte, 16)
	if _, err := io.ReadFull(c.Random, secret); err != nil {
		return err
	}
	code := base64.RawURLEncoding.EncodeToString(secret)
	ctx, cancel := context.WithTimeout(ctx, invitationLife+writeTimeout)
	defer cancel()
	answer, err := openInvitation(ctx, c, transport, code)
	if err != nil {
		return err
	}
	defer answer.Close()
	if err := showLink(c, string(page)+"/enrol/"+code); err != nil {
		return err
	}
	text, err := io.ReadAll(io.LimitReader(answer, maxBody))
	if err != nil || len(text) == 0 {
		return broker.Refusef(broker.Expired, "pim-ssh passkey add", "the link ended before a phone made a passkey")
	}
	key, err := statement.ParsePasskey(string(text))
	if err != nil || key.RelyingParty() != page.Host() {
		return cli.Denied("tell an operator", "%s answered with no passkey for itself", page)
	}
	return printPasskey(c, key)
}

// openInvitation returns once the page has taken the code. The passkey is the body of its answer.
func openInvitation(ctx context.Context, c *cli.Connection, transport http.RoundTripper, code string) (io.ReadCloser, error) {
	head, err := c.Head(statement.KindRead, api.ReadLife)
	if err != nil {
		return nil, err
	}
	page, path := c.Policy().Page, invitationPath(code)
	proof, err := c.Sign(ctx, statement.Read{Head: head, Method: http.MethodGet, PathAndQuery: path,
		BodySHA256: sha256.Sum256(nil)}, client.NoTouch)
	if err != nil {
		return nil, err
	}
	encoded, err := json.Marshal(proof)
	if err != nil {
		return nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, string(page)+path, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set(api.HeaderProof, base64.StdEncoding.EncodeToString(encoded))
	response, err := transport.RoundTrip(request)
	if err != nil {
		hint := "ask an operator whether the page runs"
		if errors.As(err, new(*tls.CertificateVerificationError)) {
			hint = "tell an operator: this computer must trust the page's certificate too"
		}
		return nil, broker.Refusef(broker.Unavailable, hint, "%s %w: %v", page, cli.ErrProviderDown, err)
	}
	if response.StatusCode == http.StatusOK {
		return response.Body, nil
	}
	defer response.Body.Close()
	refusal := reply{Message: response.Status}
	_ = json.UnmarshalRead(io.LimitReader(response.Body, maxBody), &refusal) // otherwise the status says it
	return nil, cli.Denied("pim-ssh whoami", "%s refuses: %s", page, refusal.Message)
}

func showLink(c *cli.Connection, link string) error {
	dark, err := cli.QRCode(link)
	if err != nil {
		return err
	}
	const advice = "open this on your phone within 5 minutes:"
	if err = c.Term.Picture(dark, advice+" "+link); errors.Is(err, term.ErrNoInput) {
		c.Term.Warn("no terminal for a QR code; %s %s", advice, link)
		return nil
	}
	return err
}

func printPasskey(c *cli.Connection, key statement.Key) error {
	if c.JSON() {
		return c.Term.JSON(passkeyJSON{c.Person(), key, key.Fingerprint()})
	}
	c.Term.Result("%s", key)
	c.Term.Info("your phone must show %s; if it does not, somebody else used the link: throw this key away", key.Fingerprint())
	c.Term.Info("then a steward lists it: pim-ssh policy person passkey %s --add %q", c.Person(), string(key))
	return nil
}
