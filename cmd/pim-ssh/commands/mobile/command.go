package mobile

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/semaphore"

	"pim-ssh/broker/client"
	"pim-ssh/broker/lib/bounded"
	"pim-ssh/broker/lib/filecheck"
	"pim-ssh/cmd/internal/program"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// Command is pim-ssh web mobile.
func Command(env *cli.Env) *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use:   "mobile",
		Short: "run the mobile approval server",
		Long: "Approvers use this server to read verified requests on their phones, and to approve, deny or revoke\n" +
			"with a passkey. It serves the URL under page: in the policy, over TLS, until it is stopped.\n\n" +
			"Anyone who controls this machine can choose what those passkeys sign. Run the server on a dedicated\n" +
			"machine, and never on a broker. The packaged unit pim-ssh-page.service runs this command.",
		Example: "  pim-ssh web mobile --config /etc/pim-ssh/page.yaml",
		Args:    cli.NoArgs("pim-ssh web mobile --config FILE"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkNoBroker("/"); err != nil {
				return err
			}
			set, err := readSettings(path)
			if err != nil {
				return err
			}

			s, err := open(cmd.Context(), env, set, program.NewLog())
			if err != nil {
				return err
			}
			listener, err := net.Listen("tcp", set.Listen)
			if err != nil {
				return cli.Invalid("change listen in "+path, "%v", err)
			}
			return s.serve(cmd.Context(), listener)
		},
	}
	cmd.Flags().StringVar(&path, "config", settingsFile, "read the settings from `FILE`")
	return cmd
}

// checkNoBroker fails if a broker is installed on this machine. A compromised broker could then control this server,
// and choose what approvers' passkeys sign. For the same reason, policy validation refuses to give this server the host
// name of a broker.
//
// The root argument is the root directory of the file system to check.
func checkNoBroker(root string) error {
	for _, name := range []string{"usr/sbin/pim-brokerd", "etc/pim-ssh/broker.yaml", "var/lib/pim-ssh/broker"} {
		path := filepath.Join(root, name)
		if filecheck.Exists(path) {
			return cli.Denied("run it on a dedicated machine that does not have the pim-ssh-broker package",
				"found %s: the mobile approval server must not run on a broker, which could then choose what passkeys sign", path)
		}
	}
	return nil
}

// open creates the server. It loads the signed policy, the TLS certificate and the key that encrypts cookies. It works
// even if the brokers are down.
func open(ctx context.Context, env *cli.Env, set settings, log *slog.Logger) (*server, error) {
	file, err := bounded.ReadSigned(set.Chain)
	if err != nil {
		return nil, cli.Invalid("ask a steward for the signed policy file", "%v", err)
	}
	c, err := client.Join(client.Config{Dir: set.State, Now: env.Now, Random: env.Random,
		Info: func(format string, args ...any) { log.Info(fmt.Sprintf(format, args...)) },
		Warn: func(format string, args ...any) { log.Warn(fmt.Sprintf(format, args...)) }}, file)
	if err == nil {
		err = c.Pin()
	}
	if err != nil {
		return nil, err
	}

	// Replace the terminal, so that times on web pages are in UTC. If the server was started from a real terminal, they
	// would otherwise be in the server's local time.
	env = env.With(term.New(io.Discard, env.Stderr, term.Options{Quiet: true, NoInput: true}))
	s := &server{env: env, log: log, chain: follower{newest: c},
		certificate: certificate{file: set.Certificate, keyFile: set.Key},
		readers:     semaphore.NewWeighted(maxReaders), strangers: semaphore.NewWeighted(maxUnauthenticated)}
	if err := s.chain.update(ctx); err != nil {
		log.Warn("cannot update the policy", "error", err)
	}

	doc := s.chain.policy()
	if doc.Page == "" {
		return nil, cli.Invalid("ask a steward to set page: in the policy; see man policy.yaml", "policy revision %d does not "+
			"configure a mobile approval server", doc.Revision)
	}

	if err := s.certificate.load(doc.Page.Host(), env.Now()); err != nil {
		return nil, cli.Invalid(manual, "%v", err)
	}
	s.sealer, err = newSealer(filepath.Join(set.State, "secret"), env.Random)
	return s, err
}

// serve handles HTTPS requests until ctx ends. It does not offer HTTP/2, so each connection carries only one request at
// a time.
func (s *server) serve(ctx context.Context, listener net.Listener) error {
	web := &http.Server{
		Handler: s.handler(), ConnState: new(connections).track, MaxHeaderBytes: maxHeader,
		ReadTimeout: readTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout,
		// Log these errors only at debug level, because anyone on the network can cause a failed TLS handshake.
		ErrorLog: slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
	}
	listener = tls.NewListener(listener, &tls.Config{MinVersion: tls.VersionTLS13, GetCertificate: s.certificate.get})
	s.log.Info("serving", "page", s.chain.policy().Page, "listen", listener.Addr().String())

	failed := make(chan error, 1)
	go func() { failed <- web.Serve(listener) }()
	defer web.Close()

	every := time.NewTicker(refreshEvery)
	defer every.Stop()
	for last := ""; ; {
		select {
		case err := <-failed:
			return err
		case <-ctx.Done():
			return nil
		case <-every.C:
		}

		problem := ""
		if err := s.refresh(ctx); err != nil {
			problem = err.Error()
		}
		if problem != last && problem != "" {
			s.log.Warn("update failed; continuing with the previous policy and certificate", "error", problem)
		}
		last = problem
	}
}

const refreshEvery = time.Minute

// refresh fetches new policy revisions and reloads the TLS certificate.
func (s *server) refresh(ctx context.Context) error {
	return errors.Join(s.chain.update(ctx), s.certificate.load(s.chain.policy().Page.Host(), s.env.Now()))
}
