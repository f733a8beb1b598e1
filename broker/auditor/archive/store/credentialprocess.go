package store

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"time"

	"github.com/aws/smithy-go/aws-http-auth/credentials"

	"pim-ssh/broker/lib/text"
)

const (
	processTimeout   = 5 * time.Minute // the user may have to log in
	maxProcessOutput = 64 << 10
	renewalMargin    = 5 * time.Minute
)

// credentialProcess gets credentials from the command in a profile's credential_process setting.
type credentialProcess struct {
	command string

	mu      sync.Mutex // held while the command runs, so that parallel requests cause only one prompt
	keys    credentials.Credentials
	renewAt time.Time
	// The error from running the command. It is not run again after a failure, because the user would then be prompted
	// once for every remaining file.
	failure error
}

// current returns the credentials, and renews them first if they are about to expire.
func (p *credentialProcess) current(ctx context.Context, now func() time.Time) (credentials.Credentials, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	isDue := p.keys.AccessKeyID == "" || (!p.keys.Expires.IsZero() && !now().Before(p.renewAt))
	if isDue && p.failure == nil {
		if err := p.renew(ctx, now); err != nil {
			p.failure = fmt.Errorf("the AWS profile's credential_process %w", err)
		}
	}
	return p.keys, p.failure
}

func (p *credentialProcess) renew(ctx context.Context, now func() time.Time) error {
	output, err := p.run(ctx)
	if err != nil {
		return err
	}
	p.keys, err = parseCredentials(output)
	if err != nil || p.keys.Expires.IsZero() {
		return err
	}

	left := p.keys.Expires.Sub(now())
	if left <= 0 {
		return fmt.Errorf("printed credentials that expired at %s; log in again, and check this computer's clock",
			p.keys.Expires.Format(time.RFC3339))
	}
	// Renew the credentials five minutes (renewalMargin) before they expire, but not before half of their remaining
	// life has passed. The second rule is for commands with their own cache, which may return credentials with less
	// than five minutes left.
	p.renewAt = p.keys.Expires.Add(-min(renewalMargin, left/2))
	return nil
}

func (p *credentialProcess) run(ctx context.Context) ([]byte, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, processTimeout, errors.New("it did not finish within 5 minutes"))
	defer cancel()

	var stdout, stderr limitedOutput
	cmd := shellCommand(ctx, p.command)
	cmd.Stdout = &stdout
	cmd.Stderr = &stderr
	cmd.WaitDelay = time.Second // a browser that the command started may keep the output open

	switch err := cmd.Run(); {
	case max(len(stdout), len(stderr)) > maxProcessOutput:
		return nil, fmt.Errorf("printed more than %d bytes; it must print only the credentials", maxProcessOutput)
	case err != nil && !errors.Is(err, exec.ErrWaitDelay):
		// Use %v and not %w. The cause could be fs.ErrNotExist, which callers would take to mean that an archive file
		// is missing.
		return nil, fmt.Errorf("failed: %v (error output: %.500q); run that command in a terminal, and log in if it asks",
			cmp.Or(context.Cause(ctx), err), strings.TrimSpace(string(stderr)))
	}
	return stdout, nil
}

// limitedOutput fails once it holds more than maxProcessOutput bytes.
type limitedOutput []byte

func (o *limitedOutput) Write(data []byte) (int, error) {
	*o = append(*o, data...)
	if len(*o) > maxProcessOutput {
		return len(data), ErrTooLarge
	}
	return len(data), nil
}

// parseCredentials never quotes the output in an error, because it contains secrets.
func parseCredentials(output []byte) (credentials.Credentials, error) {
	var printed struct {
		Version                                                int
		AccessKeyID, SecretAccessKey, SessionToken, Expiration string
	}
	err := json.Unmarshal(text.Decode(output), &printed, json.MatchCaseInsensitiveNames(true))
	if err != nil || printed.Version != 1 || printed.AccessKeyID == "" || printed.SecretAccessKey == "" {
		return credentials.Credentials{}, errors.New(`must print only a JSON object with "Version": 1, "AccessKeyId" and "SecretAccessKey"`)
	}

	keys := credentials.Credentials{AccessKeyID: printed.AccessKeyID, SecretAccessKey: printed.SecretAccessKey,
		SessionToken: printed.SessionToken}
	if printed.Expiration == "" {
		return keys, nil
	}

	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05Z0700"} {
		if keys.Expires, err = time.Parse(layout, printed.Expiration); err == nil {
			return keys, nil
		}
	}
	return credentials.Credentials{}, errors.New("printed an invalid Expiration; it must be a time such as 2030-01-31T12:00:00Z")
}
