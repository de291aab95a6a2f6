// SPDX-License-Identifier: Apache-2.0

package example.holdfast;

import java.nio.charset.StandardCharsets;
import java.util.Base64;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Identifies a sessionless hold. All libraries write it as the same text. */
record HoldName(long token, String namespace, String key, String owner, String holdId) {
  private static final String VERSION = "hf1";
  private static final Pattern ANY_VERSION = Pattern.compile("hf\\d+\\.");
  private static final Pattern FORMAT =
      Pattern.compile(VERSION + "\\.([1-9]\\d{0,15})" + "\\.([\\w-]{2,700})".repeat(4));
  private static final long MAX_TOKEN = (1L << 53) - 1;

  /** No error quotes the text, which may contain an owner. */
  static HoldName parse(String text) {
    if (ANY_VERSION.matcher(text).lookingAt() && !text.startsWith(VERSION + ".")) {
      throw new InvalidArgumentException("the serialized lock needs a newer version of this library");
    }
    Matcher fields = FORMAT.matcher(text);
    if (fields.matches()) {
      HoldName name = new HoldName(Long.parseLong(fields.group(1)),
          decode(fields.group(2), 64), decode(fields.group(3), LockRequest.MAX_KEY_BYTES),
          decode(fields.group(4), 256), decode(fields.group(5), 64));
      // The comparison rejects spare bits, invalid UTF-8, and the fields that decode has emptied.
      if (name.token <= MAX_TOKEN && name.serialize().equals(text)) {
        return name;
      }
    }
    throw new InvalidArgumentException("the text is not a serialized lock");
  }

  String serialize() {
    return String.join(
        ".", VERSION, Long.toString(token), encode(namespace), encode(key), encode(owner), encode(holdId));
  }

  @Override
  public String toString() {
    return "'" + key + "' with token " + token;
  }

  private static String encode(String field) {
    return Base64.getUrlEncoder().withoutPadding().encodeToString(field.getBytes(StandardCharsets.UTF_8));
  }

  private static String decode(String field, int maxBytes) {
    boolean valid = field.length() % 4 != 1 && field.length() * 3 / 4 <= maxBytes;
    return valid ? new String(Base64.getUrlDecoder().decode(field), StandardCharsets.UTF_8) : "";
  }
}
