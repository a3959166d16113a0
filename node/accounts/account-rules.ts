/** Validates e-mail addresses, public names and passwords, using Galaxy's rules and error messages. */
import { accountErrors } from './errors.js';

const EMAIL = /^[^\s@"<>(),;:\\[\]]+@[^\s@"<>(),;:\\[\]]+\.[^\s@"<>(),;:\\[\].]+$/;
const USERNAME = /^[a-z0-9._-]+$/;
const TEXT_MAX = 255;
const PASSWORD_MIN = 6;
/** Maximum password length. argon2 accepts more, but hashing megabytes would waste CPU time. */
const PASSWORD_MAX = 1024;

/** Validates an e-mail address and returns it trimmed. Case is preserved for display; comparisons ignore it. */
export function checkEmail(text: string): string {
  const email = text.trim();
  if (email.length > TEXT_MAX) return throwInvalid('Email address cannot be more than 255 characters in length.');
  if (!EMAIL.test(email)) return throwInvalid('The format of the email address is not correct.');
  return email;
}

export function checkUsername(text: string): string {
  const username = text.trim();
  if (username === '') return throwInvalid('Public name cannot be empty.');
  if (username.length > TEXT_MAX) return throwInvalid('Public name cannot be more than 255 characters in length.');
  if (!USERNAME.test(username)) {
    return throwInvalid("Public name must contain only lower-case letters, numbers, '.', '_' and '-'.");
  }
  return username;
}

export function validateNewPassword(password: string, confirm?: string | null): string {
  if (password.length < PASSWORD_MIN) return throwInvalid('Use a password of at least 6 characters.');
  if (password.length > PASSWORD_MAX) return throwInvalid('Use a password of at most 1024 characters.');
  if (password.includes('\u0000')) return throwInvalid('Passwords cannot contain a null character.');
  if (confirm !== undefined && confirm !== null && confirm !== password) return throwInvalid("Passwords don't match.");
  return password;
}

function throwInvalid(message: string): never {
  throw accountErrors('invalid', { message });
}
