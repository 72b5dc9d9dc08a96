/** The code for files that can wait for a connection. Attaching, saving and showing an unsent file must not need it. */
import { download } from "./http.js";
import { mayKeepLocation } from "./metadata/index.js";
import { preparePictures } from "./pictures.js";
import { terminate, uploadFiles } from "./tus.js";

export const fileCode = { download, mayKeepLocation, preparePictures, terminate, uploadFiles };
export type FileCode = typeof fileCode;
