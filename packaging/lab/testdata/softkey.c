/*
 * A FIDO2 security key in software, as a SecurityKeyProvider of OpenSSH 9.1 or later (PROTOCOL.u2f). It is only for
 * tests: a key's handle is its private key, the PIN is 1234, and it is always touched.
 */
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <openssl/sha.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

enum { ED25519 = 1, TOUCHED = 1, VERIFIED = 4, FAILED = -1, UNSUPPORTED = -2, PIN_REQUIRED = -3 };
enum { KEY_SIZE = 32, SIGNATURE_SIZE = 64 };

struct bytes {
	uint8_t *data;
	size_t size;
};

struct enrolled {
	uint8_t flags;
	struct bytes public_key, handle, signature, attestation, authdata;
};

struct signature {
	uint8_t flags;
	uint32_t counter;
	struct bytes r, s;
};

static struct bytes allocate(size_t size) { return (struct bytes){calloc(1, size), size}; }

static int lacks_pin(uint8_t flags, const char *pin) { return (flags & VERIFIED) && (!pin || strcmp(pin, "1234")); }

uint32_t sk_api_version(void) { return 0x000a0000; }

int sk_load_resident_keys(void) { return UNSUPPORTED; }

int sk_enroll(uint32_t algorithm, const uint8_t *challenge, size_t challenge_size, const char *application,
	      uint8_t flags, const char *pin, void *options, struct enrolled **result)
{
	if (algorithm != ED25519)
		return UNSUPPORTED;
	if (lacks_pin(flags, pin))
		return PIN_REQUIRED;
	struct enrolled *e = *result = calloc(1, sizeof *e);
	*e = (struct enrolled){flags, allocate(KEY_SIZE), allocate(KEY_SIZE), allocate(1)};
	if (RAND_bytes(e->handle.data, KEY_SIZE) != 1)
		return FAILED;
	EVP_PKEY *key = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, e->handle.data, KEY_SIZE);
	return EVP_PKEY_get_raw_public_key(key, e->public_key.data, &e->public_key.size) == 1 ? 0 : FAILED;
}

int sk_sign(uint32_t algorithm, const uint8_t *data, size_t size, const char *application, const uint8_t *handle,
	    size_t handle_size, uint8_t flags, const char *pin, void *options, struct signature **result)
{
	if (lacks_pin(flags, pin))
		return PIN_REQUIRED;
	struct signature *s = *result = calloc(1, sizeof *s);
	*s = (struct signature){flags & (TOUCHED | VERIFIED), 0, allocate(SIGNATURE_SIZE)};
	struct {
		uint8_t application[SHA256_DIGEST_LENGTH], flags, counter[4], data[SHA256_DIGEST_LENGTH];
	} message = {.flags = s->flags};
	SHA256((const uint8_t *)application, strlen(application), message.application);
	SHA256(data, size, message.data);
	EVP_PKEY *key = EVP_PKEY_new_raw_private_key(EVP_PKEY_ED25519, NULL, handle, handle_size);
	EVP_MD_CTX *context = EVP_MD_CTX_new();
	if (EVP_DigestSignInit(context, NULL, NULL, NULL, key) != 1)
		return FAILED;
	return EVP_DigestSign(context, s->r.data, &s->r.size, (const uint8_t *)&message, sizeof message) == 1 ? 0 : FAILED;
}
