const HIDDEN = "(hidden)";
const SECRET_NAME = /PASSWORD$|(^|[_.-])(PASSWORD|PASSWD|PASS|PWD|SECRET|TOKEN|KEY|APIKEY|CREDENTIALS)([_.-]|$)/i;

/** The value of a variable, without what its name or the form of a URL marks as a password. The command line has the same rule. */
export function hidePassword(name: string, value: string): string {
  if (value && SECRET_NAME.test(name) && !/^PWD$|_FILE$/i.test(name)) return HIDDEN;
  return value.replace(/^([^/]*:\/\/[^/:]*):.*@/s, `$1:${HIDDEN}@`);
}
