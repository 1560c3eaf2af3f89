// The names of tokens and policies, in forms and in paths.

import {get} from "./api.js";
import {invalid} from "./dialog.js";
import {input, labelled} from "./ui.js";

export const nameField = () => labelled("Name", input("name", {required: true}), "Letters, digits, dots, hyphens and underscores.");

/** Returns the path of a token or a policy. kind is "tokens" or "policies". */
export function pathOf(kind, name) {
  if (!/^[\w.-]+$/.test(name)) throw invalid(`“${name}” is no valid name. Use letters, digits, dots, hyphens and underscores.`);
  if (name === "." || name === "..") throw invalid(`A browser can't send the name “${name}”. Use the command line.`);
  return `auth/${kind}/${name}`;
}

/** Throws if a name is in use, because a put would replace its token or policy. */
export async function checkUnused(kind, name) {
  const exists = await get(pathOf(kind, name)).catch(error => error.code === "not-found" ? null : Promise.reject(error));
  if (exists) throw invalid(`“${name}” exists already. Choose another name.`);
}
