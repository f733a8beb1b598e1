package mobile

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/json/v2"
	"errors"
	"io"
	"net/http"

	"github.com/boombuler/barcode/qr"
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

// PasskeyCommand is pim-ssh account passkey.
func PasskeyCommand(env *cli.Env) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "passkey",
		Short:   "set up a passkey to approve requests from your phone",
		Example: "  pim-ssh account passkey add",
	}
	cmd.AddCommand(&cobra.Command{
		Use:   "add",
		Short: "create a passkey on your phone by scanning a QR code",
		Long: "Shows a QR code that links to the mobile approval server. Open the link on your phone to create\n" +
			"a passkey; this command then prints its public key.\n\n" +
			"You can use the passkey once the stewards, who sign the policy, have added it to the policy.",
		Example: "  pim-ssh account passkey add",
		Args:    cli.NoArgs("pim-ssh account passkey add"),
		RunE: env.Connected(func(ctx context.Context, c *cli.Connection, _ []string) error {
			return addPasskey(ctx, c, http.DefaultTransport)
		}),
	})
	return cli.Group(cmd)
}

func addPasskey(ctx context.Context, c *cli.Connection, transport http.RoundTripper) error {
	page := c.Policy().Page
	if page == "" {
		return cli.Missing("ask a steward to set page: in the policy; see man pim-ssh-page", "the policy does not configure a "+
			"mobile approval server")
	}
	if err := c.CheckListedKey("enrolling a passkey"); err != nil {
		return err
	}
	if len(c.Policy().People[c.Person()].Passkeys) >= policy.MaxPasskeys {
		return cli.Denied("ask a steward to remove one", "you already have %d passkeys, which is the maximum", policy.MaxPasskeys)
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
		return broker.Refusef(broker.Expired, "pim-ssh account passkey add", "the link expired before a passkey was created")
	}
	key, err := statement.ParsePasskey(string(text))
	if err != nil || key.RelyingParty() != page.Host() {
		return cli.Denied("tell an operator", "%s did not return a passkey that is valid for its own host name", page)
	}
	return printPasskey(c, key)
}

// openInvitation registers the code with the mobile approval server. It returns the response body, on which the passkey
// arrives later.
func openInvitation(ctx context.Context, c *cli.Connection, transport http.RoundTripper, code string) (io.ReadCloser, error) {
	head, err := c.Head(statement.KindRead, api.ReadLife)
	if err != nil {
		return nil, err
	}
	page := c.Policy().Page
	path := invitationPath(code)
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
		hint := "ask an operator whether the mobile approval server is running"
		if errors.As(err, new(*tls.CertificateVerificationError)) {
			hint = "tell an operator: this computer must also trust the mobile approval server's TLS certificate"
		}
		return nil, broker.Refusef(broker.Unavailable, hint, "%s %w: %v", page, cli.ErrProviderDown, err)
	}

	if response.StatusCode == http.StatusOK {
		return response.Body, nil
	}
	defer response.Body.Close()
	refusal := reply{Message: response.Status}
	_ = json.UnmarshalRead(io.LimitReader(response.Body, maxBody), &refusal) // on error, keep the HTTP status as the message
	return nil, cli.Denied("pim-ssh account whoami", "%s refused the request: %s", page, refusal.Message)
}

func showLink(c *cli.Connection, link string) error {
	dark, err := cli.QRCode(link, qr.L)
	if err != nil {
		return err
	}
	const advice = "open this link on your phone within 5 minutes:"
	if err = c.Term.Picture(dark, advice+" "+link); errors.Is(err, term.ErrNoInput) {
		c.Term.Warn("cannot show a QR code without a terminal; %s %s", advice, link)
		return nil
	}
	return err
}

func printPasskey(c *cli.Connection, key statement.Key) error {
	if c.JSON() {
		return c.Term.JSON(passkeyJSON{c.Person(), key, key.Fingerprint()})
	}
	c.Term.Result("%s", key)
	c.Term.Info("check that your phone shows %s; if it does not, someone else used the link and you must discard this key", key.Fingerprint())
	c.Term.Info("then ask a steward to run: pim-ssh user add %s --passkey \"%s\"", c.Person(), string(key))
	return nil
}
