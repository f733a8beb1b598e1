#!/bin/sh
# install.sh BUILD DESTDIR PREFIX: installs the client that is in BUILD, with its man pages and shell completions.
# `make install` runs it in the top folder. It uses only options that macOS has too.
set -eu
build=$1 root=$2$3

put() { # MODE FILE PLACE
  mkdir -p "$(dirname "$root/$3")"
  install -m "$1" "$2" "$root/$3"
}

put 755 "$build/pim-ssh" bin/pim-ssh
for page in "$build"/man/pim-ssh* "$build/man/policy.yaml.5"; do
  put 644 "$page" "share/man/man${page##*.}/${page##*/}"
done
for shell in bash zsh fish; do
  "$build/pim-ssh" completion "$shell" >"$build/completion.$shell"
done
put 644 "$build/completion.bash" share/bash-completion/completions/pim-ssh
put 644 "$build/completion.zsh" share/zsh/site-functions/_pim-ssh
put 644 "$build/completion.fish" share/fish/vendor_completions.d/pim-ssh.fish

echo "installed $root/bin/pim-ssh"
echo "for Tab completion, add this to ~/.bashrc: source <(pim-ssh completion bash)"
case ":$PATH:" in
  *":$3/bin:"*) ;;
  *) echo "add it to your PATH: export PATH=\"$3/bin:\$PATH\"" ;;
esac
